// timeout: 450 s
// long
/**
 * Data directories and backups between the real releases and this build: what each opens whole, and
 * what it refuses untouched.
 */
import { createHash } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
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
data.after.each(cleanUp)
const test = (Object.keys(RELEASES) as Release[]).every(haveRelease) ? data : data.skip

const ALONE = ['--no-lan', '--expect', '1', ...QUICK_ELECTIONS]
const EXPECTED = new Map(Array.from({ length: 130 }, (_, i) => [`key ${100 + i}`, `value ${i}`]))

interface Written {
  readonly directory: string
  readonly backup: string
  readonly confirm: readonly string[]
}

/** A cluster of one node with EXPECTED in it, ended by kill -9. */
async function writtenBy(version: Version, args: readonly string[]): Promise<Written> {
  const directory = temporaryDirectory()
  const node = nodeOf(version, { data: directory, args: [...ALONE, ...args] })
  await node.ready()
  const db = await clientOf(version, [node])
  for (const [key, value] of EXPECTED) await db.txn({ do: [['put', key, value]] })
  db.close()
  const { clusterId } = await node.status()
  const backup = join(temporaryDirectory(), 'backup.raft')
  const copy = temporaryDirectory()
  await node.kill()
  // A backup leaves a snapshot in the directory, so it is taken of a copy.
  copyData(directory, copy)
  await nodeOf(version, { data: copy, args: ALONE }).ready()
  await outputOf(version, ['snapshot', 'save', backup, '--data', copy])
  await outputOf(version, ['stop', '--data', copy])
  return { directory, backup, confirm: ['--confirm', String(clusterId).slice(0, 8)] }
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

async function checkServed(directory: string): Promise<void> {
  const node = nodeOf('present', { data: directory, args: ALONE })
  assert.equal(await list(await node.ready(), 'key'), EXPECTED)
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

for (const [kind, args] of [
  ['a log', []],
  ['a snapshot and a log', ['--snapshot-entries', '50']],
] as const) {
  for (const release of Object.keys(RELEASES) as Release[]) {
    test(`this build starts on, recovers and restores what ${release} wrote: ${kind}`, async () => {
      const { directory, backup, confirm } = await writtenBy(release, args)
      const recovered = copyData(directory, temporaryDirectory())
      await checkServed(directory)
      // What 0.1.0 wrote has been raised to a later level since.
      await checkRefused(
        '0.1.0',
        ['recover', '--data', directory, ...confirm],
        `its format is ${FEATURE_LEVEL}`,
      )
      await outputOf('present', ['recover', '--data', recovered, ...confirm])
      await checkServed(recovered)
      const restored = temporaryDirectory()
      await outputOf('present', ['snapshot', 'restore', backup, '--data', restored])
      await checkServed(restored)
    })
  }

  test(`0.1.0 refuses what this build wrote, and changes nothing: ${kind}`, async () => {
    const { directory, backup, confirm } = await writtenBy('present', args)
    const before = digestOf(directory)
    await checkRefused('0.1.0', joinOn(directory), `its format is ${FEATURE_LEVEL}, not 1`)
    await checkRefused(
      '0.1.0',
      ['recover', '--data', directory, ...confirm],
      `its format is ${FEATURE_LEVEL}`,
    )
    const restored = temporaryDirectory()
    const restore = ['snapshot', 'restore', backup, '--data', restored]
    await checkRefused(
      '0.1.0',
      restore,
      `its format version is ${FEATURE_LEVEL}, this program knows 1`,
    )
    assert.is(digestOf(directory), before)

    // The message of 0.1.0 advises to bring back an earlier identity.json.
    const earlier = withFormat(copyData(directory, temporaryDirectory()), 1)
    await checkRefused('0.1.0', ['recover', '--data', earlier, ...confirm], /./)

    await outputOf('present', restore)
    await checkRefused('0.1.0', joinOn(restored), `its format is ${FEATURE_LEVEL}, not 1`)
    await checkServed(restored)
    await checkServed(directory)
  })
}

function withFormat(directory: string, format: number): string {
  const path = join(directory, 'identity.json')
  const { checksum: _, ...content } = { ...JSON.parse(readFileSync(path, 'utf8')), format }
  const checksum = createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32)
  writeFileSync(path, JSON.stringify({ ...content, checksum }))
  return directory
}

data('every offline tool refuses data of a later level, and does not call it damaged', async () => {
  const { directory, backup, confirm } = await writtenBy('present', [])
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
