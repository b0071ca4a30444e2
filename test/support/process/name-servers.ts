/**
 * Two name servers for one test host, on its loopback. While the first is off, each look-up of the
 * system's resolver waits for its timeout of 5 s, and then asks the second. It needs root.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, ROOT, Running, temporaryDirectory } from './harness.ts'

export const LOOK_UP_MS = 5000

/** Arguments: the records as JSON, and the addresses of the servers. Input: the silent ones. */
const SCRIPT = `
  const { AUTHORITATIVE_ANSWER, decode, encode } = require('dns-packet')
  const [records, ...addresses] = process.argv.slice(1)
  let silent = ''
  process.stdin.on('end', process.exit).on('data', (line) => console.log('set', (silent = \`\${line}\`)))
  for (const address of addresses) {
    const socket = require('node:dgram').createSocket('udp4', (bytes, from) => {
      if (silent.includes(address)) return
      const { id, questions } = decode(bytes)
      const [{ name, type }] = questions
      const data = JSON.parse(records)[name]
      const answers = data && type === 'A' ? [{ type, name, data }] : []
      const flags = AUTHORITATIVE_ANSWER | (data ? 0 : 3)
      socket.send(encode({ type: 'response', id, flags, questions, answers }), from.port, from.address)
    })
    socket.bind(53, address, () => console.log('bound'))
  }`

export interface NameServers {
  /** Put before a command in place of the host's own prefix, so that it asks these servers. */
  readonly prefix: readonly string[]
  /** Turns off the first `count` servers, and the others on. Running programs notice at once. */
  turnOff(count: 0 | 1 | 2): Promise<void>
}

let pairs = 0

/**
 * `records` maps names to IPv4 addresses. Without `host` the servers are in the test's own network
 * namespace. Both are on at first, and `cleanUp` ends them.
 */
export async function startNameServers(
  records: Readonly<Record<string, string>>,
  host: { readonly prefix: readonly string[] } = { prefix: [] },
  searchDomain?: string,
): Promise<NameServers> {
  // Test files that run side by side may share the namespace.
  const network = `127.${1 + ((process.pid >> 8) % 250)}.${process.pid % 256}`
  const addresses = [100, 200].map((first) => `${network}.${first + (pairs % 50)}`)
  pairs++
  const command = [...host.prefix, process.execPath, '-e', SCRIPT, JSON.stringify(records)]
  const servers = new Running({ command: [...command, ...addresses], cwd: ROOT, stdin: true })
  const said = (word: string, times: number) =>
    eventually(
      () => `the name servers\n${servers.tail()}`,
      () => servers.stdout.split(word).length > times,
    )
  await said('bound', addresses.length)
  const file = join(temporaryDirectory(), 'resolv.conf')
  const search = searchDomain ? `search ${searchDomain}\noptions ndots:5\n` : ''
  writeFileSync(file, addresses.map((address) => `nameserver ${address}\n`).join('') + search)
  const mount = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
  let changes = 0
  return {
    prefix: [...host.prefix, 'unshare', '--mount', 'sh', '-c', mount, file],
    async turnOff(count) {
      servers.write(`${addresses.slice(0, count)}\n`)
      await said('set', ++changes)
    },
  }
}
