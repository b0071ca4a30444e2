/**
 * The DNS of a home, in the test's own network: a name server that shows a new record after three
 * seconds, a resolver that has cached the absence of all challenges, and a hook.
 */
import { createSocket } from 'node:dgram'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Answer, AUTHORITATIVE_ANSWER, decode, encode, type Question } from 'dns-packet'
import { temporaryDirectory } from '../../support/process/harness.ts'

export const NAME_SERVER = '127.0.0.54'
const RESOLVER = '127.0.0.53'
const NXDOMAIN = 3
const SPREAD_MS = 3000
const CACHED: Answer[] = [
  { type: 'NS', name: 'home.test', data: 'ns.home.test' },
  { type: 'A', name: 'ns.home.test', data: NAME_SERVER },
]
const ALIAS = {
  type: 'CNAME',
  name: '_acme-challenge.s3.home.test',
  data: 'alias.home.test',
} as const

export function startHomeDns() {
  const folder = temporaryDirectory()
  const at = (name: string) => join(folder, name)
  const cached = ({ name, type }: Question) =>
    CACHED.filter((one) => one.name === name && one.type === type)
  const current = ({ name, type }: Question): Answer[] => {
    if (name === ALIAS.name) return [ALIAS, ...current({ name: ALIAS.data, type })]
    const file = statSync(at(`${name}.`), { throwIfNoEntry: false })
    if (type !== 'TXT' || !file || Date.now() - file.mtimeMs < SPREAD_MS) return []
    return [{ type, name, data: readFileSync(at(`${name}.`)) }]
  }
  const sockets = Object.entries({ [RESOLVER]: cached, [NAME_SERVER]: current }).map(
    ([address, find]) => {
      const socket = createSocket('udp4', (bytes, from) => {
        const { id, questions = [] } = decode(bytes)
        const answers = questions.flatMap((one) => find({ ...one, name: one.name.toLowerCase() }))
        const flags = AUTHORITATIVE_ANSWER | (answers.length > 0 ? 0 : NXDOMAIN)
        socket.send(
          encode({ type: 'response', id, flags, questions, answers }),
          from.port,
          from.address,
        )
      })
      return socket.bind(53, address).unref()
    },
  )
  /** Like many real hooks, it keeps one value for a name. */
  const setHook = (present = 'printf %s "$3" > "$2"') =>
    writeFileSync(
      at('hook'),
      `#!/bin/sh\ncd ${folder}; env > env; echo "$1 $2" >> calls\nif [ $1 = present ]; then ${present}; else rm -f "$2"; fi\n`,
      { mode: 0o755 },
    )
  setHook()
  writeFileSync(at('calls'), '')
  writeFileSync(at('resolv.conf'), `nameserver ${RESOLVER}\n`)
  return {
    hook: at('hook'),
    setHook,
    prefix: [
      'unshare',
      '--mount',
      'sh',
      '-c',
      'mount --bind "$0" /etc/resolv.conf && exec "$@"',
      at('resolv.conf'),
    ],
    lines: (name: string) => readFileSync(at(name), 'utf8').split('\n').slice(0, -1),
    close: () => sockets.map((one) => one.close()),
  }
}
