/**
 * Extra certificate authorities for a function's process on Node 20. Given NODE_EXTRA_CA_CERTS,
 * that version parses every authority at its start, which adds a third to a cold start. Here they
 * are added at the first TLS connection, as later versions do.
 */
import { readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import tls, { type SecureContext, type SecureContextOptions } from 'node:tls'

/**
 * Connections with equal values for the TLS options in SETTINGS share one TLS context. Setting an
 * option in OWN gives a separate context.
 */
const SETTINGS = ['ciphers', 'ecdhCurve', 'sigalgs', 'minVersion', 'maxVersion'] as const
const OWN = ['cert', 'key', 'pfx', 'crl', 'secureProtocol', 'secureOptions', 'dhparam'] as const

/**
 * Runs in the parent process. Returns the PEM text to send instead of NODE_EXTRA_CA_CERTS, or null
 * if the variable should be passed on as it is.
 */
export function lateAuthorities(): string | null {
  const { NODE_EXTRA_CA_CERTS: path } = process.env
  const isNode20 =
    !('Deno' in globalThis || 'Bun' in globalThis) && /^20\./.test(process.versions.node)
  try {
    return isNode20 && path ? readFileSync(path, 'utf8') : null
  } catch {
    // Node already warned about the unreadable file when the host started.
    return null
  }
}

/**
 * Adds the authorities in the function's process. As with the variable, a connection that names its
 * own authorities trusts only those.
 */
export function trustAlso(pem: string): void {
  const { createSecureContext } = tls
  const shared = new Map<string, SecureContext>()
  const create = (options: SecureContextOptions): SecureContext => {
    const made = createSecureContext(options)
    made.context.addCACert(pem)
    return made
  }
  tls.createSecureContext = (given) => {
    const options = given ?? {}
    if (options.ca) return createSecureContext(options)
    if (OWN.some((name) => options[name])) return create(options)
    const key = JSON.stringify(SETTINGS.map((name) => options[name]))
    const context = shared.get(key) ?? create(options)
    shared.set(key, context)
    return context
  }
  syncBuiltinESMExports()
}
