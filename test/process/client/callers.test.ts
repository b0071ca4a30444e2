// long
// packed
/**
 * Programs on the node's own machine: those of its user need no token, those of others do, root
 * included.
 */
import { chownSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  get,
  NodeProcess,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'

/** Users of no name, as a unit with `DynamicUser=` has one. */
const SERVICE = 61_234
const STRANGER = 61_235

/** Runs a command as another user that may still read this project, wherever it lies. */
function as(uid: number): string[] {
  const reading = ['--inh-caps=-all,+dac_read_search', '--ambient-caps=-all,+dac_read_search']
  return ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups', ...reading]
}

async function run(command: readonly string[]): Promise<string> {
  const running = new Running({ command })
  const { code } = await running.ended()
  if (code !== 0) throw new Error(`${command.join(' ')}\n${running.tail()}`)
  return running.stdout
}

/** The status that curl gets with these arguments. */
async function curl(uid: number | null, ...args: string[]): Promise<number> {
  const command = ['curl', '-sS', '-o', '/dev/null', '-w', '%{http_code}', '-m', '20', ...args]
  return Number(await run([...(uid === null ? [] : as(uid)), ...command]))
}

const allowed = await run([...as(STRANGER), 'id', '-u']).then(
  (uid) => Number(uid) === STRANGER && process.geteuid?.() === 0,
  () => false,
)

const callers = suite('callers on this machine')
callers.after(cleanUp)

if (!allowed) {
  console.log('SKIP another user: not permitted here')
  callers.skip('a program of another user')
} else {
  callers('a node of root answers root, and no other user without a token', async () => {
    const node = new NodeProcess({ data: temporaryDirectory(), args: ['--expect', '1'] })
    const url = await node.ready()
    assert.is(await curl(null, '-X', 'PUT', '--data', 'x', `${url}/v1/kv/a`), 200)
    for (const path of ['/v1/kv/a', '/v1/kv', '/v1/status', '/v1/config']) {
      assert.is(await curl(STRANGER, url + path), 401, path)
    }
    assert.is(await curl(STRANGER, `${url}/readyz`), 200)
    // It writes and is gone before the node can look: the kernel shows user 0 for a socket without
    // a process.
    const hitAndRun = `
      const { hostname: host, port } = new URL(process.argv[1])
      for (let i = 0; i < 50; i++) {
        const socket = require('node:net').connect({ host, port })
        socket.end('PUT /v1/kv/gone-' + i + ' HTTP/1.1\\r\\nHost: localhost\\r\\nContent-Length: 1\\r\\n\\r\\nx', () => socket.destroy())
      }`
    await run([...as(STRANGER), process.execPath, '-e', hitAndRun, url])
    const args = ['token', '--data', String(node.options.data)]
    const token = (await raft(args)).stdout.trim()
    assert.is(await curl(STRANGER, '-H', `Authorization: Bearer ${token}`, `${url}/v1/kv/a`), 200)
    for (let i = 0; i < 50; i++) assert.is(await get(url, `gone-${i}`), null)
  })

  callers('a node of a service answers its own user, and not even root', async () => {
    const data = temporaryDirectory()
    const root = temporaryDirectory()
    for (const path of [data, root]) chownSync(path, SERVICE, SERVICE)
    const node = new NodeProcess({
      prefix: as(SERVICE),
      data,
      env: { RAFT_P2P_DATA_ROOT: root },
      args: ['--expect', '1'],
    })
    const url = await node.ready()
    assert.is(await curl(SERVICE, `${url}/v1/kv`), 200)
    assert.is(await curl(null, `${url}/v1/kv`), 401)
    assert.is(await curl(STRANGER, `${url}/v1/kv`), 401)
    // Root reads the token where the node keeps it.
    assert.is((await raft(['put', 'a', 'b', '--data', data])).code, 0)
  })
}

callers.run()
