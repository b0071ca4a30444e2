/** Let's Encrypt's test authority with its DNS server. It needs the test's own network. */
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import { eventually, http, Running } from '../../support/process/harness.ts'
import { fileWith } from '../etcd/programs.ts'
import { visit } from './visitor.ts'

export const ACME = ['--acme', 'https://127.0.0.1:14000/dir']

export async function startPebble(validSeconds: number, nameServer = '127.0.0.1:8053') {
  const off = ['http01', 'https01', 'tlsalpn01', 'defaultIPv4', 'defaultIPv6'].map(
    (flag) => `-${flag}=`,
  )
  new Running({ command: ['pebble-challtestsrv', ...off] })
  const pebble = {
    ...{
      listenAddress: '127.0.0.1:14000',
      managementListenAddress: '127.0.0.1:15000',
      httpPort: 80,
      tlsPort: 443,
    },
    ...{
      certificate: fileWith(LOCAL_CERTIFICATE.cert),
      privateKey: fileWith(LOCAL_CERTIFICATE.key),
    },
    certificateValidityPeriod: validSeconds,
  }
  const running = new Running({
    command: [
      'pebble',
      '-strict',
      '-config',
      fileWith(JSON.stringify({ pebble })),
      '-dnsserver',
      nameServer,
    ],
    env: { PEBBLE_VA_NOSLEEP: '1', PEBBLE_AUTHZREUSE: '0' },
  })
  const { text: ca } = await eventually('Pebble', () =>
    visit('https://localhost:15000/roots/0').catch(() => null),
  )
  const trusted = fileWith(AUTHORITY)
  return {
    ca,
    env: { NODE_EXTRA_CA_CERTS: trusted, DENO_CERT: trusted },
    count: (line: string) => running.stdout.split(line).length - 1,
    async point(host: string, address: string) {
      for (const path of ['/clear-a', '/add-a'])
        await http('http://127.0.0.1:8055', path, {
          method: 'POST',
          body: JSON.stringify({ host, addresses: [address] }),
        })
    },
  }
}
