// timeout: 450 s
// long
/**
 * Data directories and backups between the real releases and this build: what each opens whole, and
 * what it refuses untouched.
 */
import { createHash } from 'node:crypto'
import { cpSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import {
  cleanUp,
  eventually,
  list,
  QUICK_ELECTIONS,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, RELEASES, type Release } from '../../support/release.ts'
import { clientOf, commandOf, nodeOf, outputOf, type Version } from './versions.ts'

const data = suite('data of several versions')
data.after(cleanUp)
const test = (Object.keys(RELEASES) as Release[]).every(haveRelease) ? data : data.skip

const ALONE = ['--no-lan', '--expect', '1', ...QUICK_ELECTIONS]
const entries = (count: number) =>
  new Map(Array.from({ length: count }, (_, i) => [`key ${100 + i}`, `value ${i}`]))
/** The keys in each kind of directory. The backup has those of the first. */
const EXPECTED = { 'a log': entries(100), 'a snapshot and a log': entries(130) }
type Kind = keyof typeof EXPECTED
const KINDS = Object.keys(EXPECTED) as Kind[]

interface Written {
  readonly directories: Record<Kind, string>
  readonly backup: string
  readonly confirm: readonly string[]
}

const written = new Map<Version, Promise<Written>>()

/**
 * Returns copies of what a cluster of one node has left after kill -9. Each version writes once.
 */
async function writtenBy(version: Version, kind: Kind) {
  if (!written.has(version)) written.set(version, write(version))
  const { directories, backup, confirm } = await (written.get(version) as Promise<Written>)
  const copy = join(temporaryDirectory(), 'backup.raft')
  cpSync(backup, copy)
  return { directory: copyData(directories[kind], temporaryDirectory()), backup: copy, confirm }
}

async function write(version: Version): Promise<Written> {
  const directory = temporaryDirectory()
  const node = nodeOf(version, { data: directory, args: ALONE })
  await node.ready()
  const db = await clientOf(version, [node])
  const putAll = async (all: Iterable<readonly [string, string]>) => {
    for (const [key, value] of all) await db.txn({ do: [['put', key, value]] })
  }
  await putAll(EXPECTED['a log'])
  // The files of a frozen node are those that a kill would leave.
  node.running.signal('SIGSTOP')
  const log = copyData(directory, temporaryDirectory())
  node.running.signal('SIGCONT')
  const backup = join(temporaryDirectory(), 'backup.raft')
  await outputOf(version, ['snapshot', 'save', backup, '--data', directory])
  await putAll([...EXPECTED['a snapshot and a log']].slice(EXPECTED['a log'].size))
  db.close()
  const { clusterId } = await node.status()
  await node.kill()
  assert.equal([log, directory].map(hasSnapshot), [false, true])
  return {
    directories: { 'a log': log, 'a snapshot and a log': directory },
    backup,
    confirm: ['--confirm', String(clusterId).slice(0, 8)],
  }
}

function hasSnapshot(directory: string): boolean {
  const folder = join(directory, 'snapshots')
  return existsSync(folder) && readdirSync(folder).length > 0
}

function copyData(from: string, to: string): string {
  cpSync(from, to, { recursive: true, filter: (path) => !statSync(path).isSocket() })
  return to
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

async function checkServed(directory: string, kind: Kind): Promise<void> {
  const node = nodeOf('present', { data: directory, args: ALONE })
  assert.equal(await list(await node.ready(), 'key'), EXPECTED[kind])
  await eventually('the level rises', async () => {
    return (await node.status()).featureLevel === FEATURE_LEVEL
  })
  await node.kill()
}

async function checkRefused(
  version: Version,
  args: readonly string[],
  why: RegExp | string,
): Promise<void> {
  const { code, said } = await commandOf(version, args)
  assert.is(code, 1, `${args.join(' ')}: ${said}`)
  assert.match(said, why)
}

const joinOn = (directory: string) => ['join', TOPIC, '--data', directory, ...ALONE]

for (const kind of KINDS) {
  for (const release of Object.keys(RELEASES) as Release[]) {
    test(`this build starts on and recovers what ${release} wrote: ${kind}`, async () => {
      const { directory, confirm } = await writtenBy(release, kind)
      const recovered = copyData(directory, temporaryDirectory())
      await checkServed(directory, kind)
      // What 0.1.0 wrote has been raised to a later level since.
      await checkRefused(
        '0.1.0',
        ['recover', '--data', directory, ...confirm],
        `its format is ${FEATURE_LEVEL}`,
      )
      await outputOf('present', ['recover', '--data', recovered, ...confirm])
      await checkServed(recovered, kind)
    })
  }

  test(`0.1.0 refuses what this build wrote, and changes nothing: ${kind}`, async () => {
    const { directory, confirm } = await writtenBy('present', kind)
    const before = digestOf(directory)
    await checkRefused('0.1.0', joinOn(directory), `its format is ${FEATURE_LEVEL}, not 1`)
    await checkRefused(
      '0.1.0',
      ['recover', '--data', directory, ...confirm],
      `its format is ${FEATURE_LEVEL}`,
    )
    assert.is(digestOf(directory), before)

    // The message of 0.1.0 advises to bring back an earlier identity.json.
    const earlier = withFormat(copyData(directory, temporaryDirectory()), 1)
    await checkRefused('0.1.0', ['recover', '--data', earlier, ...confirm], /./)

    await checkServed(directory, kind)
  })
}

for (const release of Object.keys(RELEASES) as Release[]) {
  test(`this build restores the snapshot file of ${release}`, async () => {
    const { backup } = await writtenBy(release, 'a log')
    const restored = temporaryDirectory()
    await outputOf('present', ['snapshot', 'restore', backup, '--data', restored])
    await checkServed(restored, 'a log')
  })
}

test('0.1.0 refuses the snapshot file of this build, and what is restored from it', async () => {
  const { backup } = await writtenBy('present', 'a log')
  const restored = temporaryDirectory()
  const restore = ['snapshot', 'restore', backup, '--data', restored]
  await checkRefused(
    '0.1.0',
    restore,
    `its format version is ${FEATURE_LEVEL}, this program knows 1`,
  )
  await outputOf('present', restore)
  await checkRefused('0.1.0', joinOn(restored), `its format is ${FEATURE_LEVEL}, not 1`)
  await checkServed(restored, 'a log')
})

function withFormat(directory: string, format: number): string {
  const path = join(directory, 'identity.json')
  const { checksum: _, ...content } = { ...JSON.parse(readFileSync(path, 'utf8')), format }
  const checksum = createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32)
  writeFileSync(path, JSON.stringify({ ...content, checksum }))
  return directory
}

data('every offline tool refuses data of a later level, and does not call it damaged', async () => {
  const { directory, backup, confirm } = await writtenBy('present', 'a log')
  const level = FEATURE_LEVEL + 1
  const before = digestOf(withFormat(directory, level))
  const bytes = readFileSync(backup)
  bytes.writeUInt16BE(level, 8)
  bytes.writeUInt32BE(crc32(bytes.subarray(0, 60)), 60)
  writeFileSync(backup, bytes)
  for (const args of [
    joinOn(directory),
    ['recover', '--data', directory, ...confirm],
    ['wal', 'dump', directory],
    ['wal', 'dump', join(directory, 'wal')],
    ['founding', 'abandon', '--data', directory],
    ['key', '--data', directory],
    ['snapshot', 'restore', backup, '--data', temporaryDirectory()],
  ]) {
    await checkRefused('present', args, new RegExp(`has feature level ${level}.*not damaged`))
  }
  assert.is(digestOf(directory), before)
})

data.run()
