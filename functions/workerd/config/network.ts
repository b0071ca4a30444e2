/**
 * What a function on workerd may connect to: the internet and the LAN, but not its own machine,
 * whose node trusts local callers.
 */
import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { rootCertificates } from 'node:tls'
import type { Struct } from './capnp.ts'

/** The link-local networks are listed because clouds serve a machine's credentials there. */
const DENIED = ['local', '0.0.0.0/8', '169.254.0.0/16', 'fe80::/10']

export function outboundNetwork(): Struct {
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .map(({ address }) => `${address}/${address.includes(':') ? 128 : 32}`)
  return {
    allow: ['network'],
    deny: [...DENIED, ...own],
    // `trustBrowserCas` reads the system's store, which a slim container lacks.
    tlsOptions: {
      trustBrowserCas: true,
      trustedCertificates: [...new Set([...rootCertificates, ...extraAuthorities()])],
    },
  }
}

function extraAuthorities(): string[] {
  return ['NODE_EXTRA_CA_CERTS', 'DENO_CERT'].flatMap((name) => {
    try {
      return (
        readFileSync(process.env[name] ?? '', 'utf8').match(
          /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g,
        ) ?? []
      )
    } catch {
      // The variable is not set, or the runtime has already warned about the file.
      return []
    }
  })
}
