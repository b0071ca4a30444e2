// long
/** `export` and `import` between two real clusters, and the progress bars. */
import fs from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { deadlineOf } from '../../../protocol/kv/expiry.ts'
import {
  cleanUp,
  NodeProcess,
  QUICK_ELECTIONS,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { output, shell } from './shell.ts'

const YEAR_MS = 365 * 86_400_000
const BYTES = Uint8Array.from({ length: 256 }, (_, byte) => 255 - byte)
const cwd = temporaryDirectory()
const source = { cwd, data: temporaryDirectory() }
const target = { cwd, data: temporaryDirectory() }
let from: Client
let to: Client

async function start({ data }: typeof source): Promise<Client> {
  const args = ['--no-lan', '--dht', 'off', '--expect', '1', ...QUICK_ELECTIONS]
  const node = new NodeProcess({ data, args, env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() } })
  const url = (await node.ready()).replace('http', 'ws')
  const { adminToken } = JSON.parse(fs.readFileSync(`${data}/endpoint.json`, 'utf8'))
  const client = await connect(url, { token: adminToken })
  return client
}

async function contentOf(client: Client, prefix: string): Promise<unknown[]> {
  const items: unknown[] = []
  for await (const { key, value, mediaType } of client.listBytes(prefix))
    items.push([key, value, mediaType])
  return items
}

const transfer = suite('export and import')

transfer.before(async () => {
  ;[from, to] = await Promise.all([start(source), start(target)])
  await from.putMany(
    Array.from({ length: 2500 }, (_, at) => ({ key: `k/${at}`, value: `"${at}"\n` })),
  )
  await from.put(Uint8Array.of(...Buffer.from('k/'), 0xff, 0), BYTES, { mediaType: 'image/png' })
  await from.put('k/empty', '')
  await from.put('k/bom', '\ufeff\u2028😀\r\n', { mediaType: 'text/plain; charset=utf-8' })
})
transfer.after(async () => {
  from.close()
  to.close()
  await cleanUp()
})

transfer('every byte and media type arrives, and a second export is the same file', async () => {
  assert.match(
    await output('$R export keys.jsonl', source),
    /^OK keys.jsonl {2}\(2503 keys, revision \d+\)\n$/,
  )
  assert.is(await output('$R import keys.jsonl', target), 'OK keys.jsonl  (2503 keys)\n')
  assert.equal(await contentOf(to, ''), await contentOf(from, ''))
  await output('$R export --inconsistent | cmp - keys.jsonl', target)
})

transfer('a time to live is kept; keys of leases and locks are left out, and counted', async () => {
  await from.put('lock/door/state', 'open')
  await from.put('lock/expiring', 'v', { ttlMs: YEAR_MS })
  await from.put('lock/leased', 'v', await from.grantLease(600_000))
  const script = `$R export --prefix lock/ --json | $R import --data ${target.data}`
  const { code, stderr } = await from.lock('door', () => shell(script, source))
  assert.is(code, 0, stderr)
  assert.equal(
    { ...JSON.parse(stderr), revision: 0 },
    { file: '-', keys: 2, leased: 2, revision: 0 },
  )
  const { items } = await to.list('lock/')
  assert.equal(
    items.map(({ key }) => key),
    ['lock/door/state', 'lock/expiring'],
  )
  const leftMs = deadlineOf(items[1]?.lease ?? 0) - ((await to.status()).logTimeMs ?? 0)
  assert.ok(Math.abs(leftMs - YEAR_MS) < 600_000, `${leftMs} ms are left`)
})

transfer('a cut file changes nothing, from a file or a pipe', async () => {
  await output('$R export whole.jsonl', source)
  await to.deleteRange({ prefix: 'k/' })
  for (const script of [
    'head -n 2000 whole.jsonl > cut; $R import cut',
    '$R import - < <(cat cut)',
  ]) {
    const { code, stderr } = await shell(script, target)
    assert.is(code, 1)
    assert.match(stderr, /, line 2000: the export is cut off.*Nothing was imported/)
  }
  assert.equal(await contentOf(to, 'k/'), [])
})

transfer('the last line of a key wins, and a refused put names its line', async () => {
  const lines = [
    ['a', '1'],
    ['a', '2'],
    ['b'.repeat(5000), ''],
  ].map(([key, value]) => JSON.stringify({ key, value }))
  fs.writeFileSync(`${cwd}/own`, lines.join('\r\n'))
  const { code, stdout } = await shell('$R import own --json', target)
  assert.is(code, 1)
  const failure = JSON.parse(stdout)
  assert.is(failure.code, 'too-large')
  assert.match(`${failure.message} ${failure.hint}`, /^own, line 3: .* 2 keys are imported/)
  assert.is(await to.get('a'), '2')
})

transfer('a terminal shows progress, and a pipe does not', async () => {
  const script =
    '$R export all && $R import all --yes && $R snapshot save backup && $R snapshot restore backup --yes --data'
  const screen = await output(`${script} one`, { ...source, onTerminal: true })
  for (const label of ['exporting', 'checking', 'importing', 'saving', 'copying', 'loading']) {
    assert.match(screen, new RegExp(`${label} \\[=+\\] 100%`))
  }
  const { code, stdout, stderr } = await shell(`${script} two`, source)
  assert.equal([code, stderr], [0, ''])
  assert.not.match(stdout, '%')
})

transfer.run()
