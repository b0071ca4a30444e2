// timeout: 450 s
// long
/**
 * The way up from any release: all three members are stopped, and start again with this build. The
 * clusters are those of test/fixtures/three-members/, which the real releases wrote.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from '../../../node/members/feature-level.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { EARLY_KEYS, FILE, KEYS, MEMBERS } from '../../fixtures/three-members/contents.ts'
import {
  agreed,
  cleanUp,
  eventually,
  list,
  NodeProcess,
  QUICK_ELECTIONS,
  ROOT,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { RELEASED_LEVEL } from '../../support/release.ts'
import { checkInStep, clientOf, commandOf, outputOf } from './versions.ts'

const FLAGS = ['--no-lan', ...QUICK_ELECTIONS]

test.after.each(cleanUp)

function unpacked(format: number) {
  const folder = temporaryDirectory()
  unpackFixture(join(ROOT, 'test/fixtures/three-members', `${format}`), folder)
  const [n1, n2, n3] = MEMBERS.map((name) => join(folder, name)) as [string, string, string]
  const identity = JSON.parse(readFileSync(join(n1, 'identity.json'), 'utf8'))
  assert.is(identity.format, format)
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  return {
    n1,
    n2,
    n3,
    snapshot: join(folder, 'snapshot'),
    confirm: ['--confirm', identity.clusterId.slice(0, 8)],
    start: (data: string) => new NodeProcess({ data, env, args: FLAGS }),
  }
}

async function checkServed(
  node: NodeProcess,
  keys: Map<string, string>,
  level = FEATURE_LEVEL,
): Promise<void> {
  assert.equal(await list(await node.ready(), 'key'), keys)
  await eventually(`level ${level}`, async () => (await node.status()).featureLevel === level)
}

for (let format = 1; format <= RELEASED_LEVEL; format++) {
  test(`format ${format}: two members serve all data, and with the third the level rises`, async () => {
    const { n1, n2, n3, start } = unpacked(format)
    const nodes = [start(n1), start(n2)]
    for (const node of nodes) await node.running.waitForEvent('node.listening')
    // The first write comes before there is a leader, and needs level 2.
    const db = await clientOf('present', nodes)
    await db.put('first', 'v', { ttlMs: 3_600_000 }).finally(() => db.close())
    await outputOf('present', ['bucket', 'create', 'later', '--data', n2])
    for (const node of nodes) await checkServed(node, KEYS, FEATURE_LEVEL_MIN)

    const late = start(n3)
    await checkServed(late, KEYS)
    await eventually('a snapshot of the present level', () => hasSnapshotOfThisLevel(n2))
    await checkInStep([...nodes, late])
    assert.equal(
      (await agreed([...nodes, late]))[0]?.members.map(({ role }) => role),
      ['voter', 'voter', 'voter'],
    )
    if (format >= 3)
      assert.is(
        await outputOf('present', ['files', 'get', FILE.path, '-', '--data', n3]),
        FILE.text.trim(),
      )
  })

  test(`format ${format}: a snapshot with a log, a log alone and a snapshot file are recovered`, async () => {
    const { n1, n2, snapshot, confirm, start } = unpacked(format)
    for (const data of [n1, n2]) {
      await outputOf('present', ['recover', '--data', data, ...confirm])
      const node = start(data)
      await checkServed(node, KEYS)
      await node.kill()
    }
    const restored = temporaryDirectory()
    await outputOf('present', ['snapshot', 'restore', snapshot, '--data', restored])
    await checkServed(start(restored), EARLY_KEYS)
  })
}

function hasSnapshotOfThisLevel(data: string): boolean {
  return readdirSync(data, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.snapshot'))
    .some((name) => readFileSync(join(data, name)).readUInt16BE(8) === FEATURE_LEVEL)
}

/** Of the identity, the log and the snapshots. */
function digestOf(directory: string): string {
  const hash = createHash('sha256')
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
    const path = join(directory, name)
    const isData = /^(identity\.json|wal\/|snapshots\/|archive)/.test(name)
    if (isData && statSync(path).isFile()) hash.update(name).update(readFileSync(path))
  }
  return hash.digest('hex')
}

function setFormat(directory: string, format: number): void {
  const path = join(directory, 'identity.json')
  const { checksum: _, ...content } = { ...JSON.parse(readFileSync(path, 'utf8')), format }
  const checksum = createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32)
  writeFileSync(path, JSON.stringify({ ...content, checksum }))
}

test('every offline tool refuses data of a later level, and does not call it damaged', async () => {
  const { n1, snapshot, confirm } = unpacked(RELEASED_LEVEL)
  const level = FEATURE_LEVEL + 1
  setFormat(n1, level)
  const before = digestOf(n1)
  const bytes = readFileSync(snapshot)
  bytes.writeUInt16BE(level, 8)
  bytes.writeUInt32BE(crc32(bytes.subarray(0, 60)), 60)
  writeFileSync(snapshot, bytes)
  for (const args of [
    ['join', TOPIC, '--data', n1, ...FLAGS],
    ['recover', '--data', n1, ...confirm],
    ['wal', 'dump', n1],
    ['wal', 'dump', join(n1, 'wal')],
    ['founding', 'abandon', '--data', n1],
    ['key', '--data', n1],
    ['snapshot', 'restore', snapshot, '--data', temporaryDirectory()],
  ]) {
    const { code, said } = await commandOf('present', args)
    assert.is(code, 1, `${args.join(' ')}: ${said}`)
    assert.match(said, new RegExp(`has feature level ${level}.*not damaged`))
  }
  assert.is(digestOf(n1), before)
})

test.run()
