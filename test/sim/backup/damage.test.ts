// timeout: 300 s
// long
/**
 * Rule 67: each file of a target in turn gets a flipped bit, is cut off, is deleted and gives read
 * errors. With more damage than that, a salvage restores what is intact, and names the rest.
 */
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { planPrune } from '../../../backup/prune.ts'
import { copiesOf, PATHS, Repository, type StoredBackup } from '../../../backup/repository.ts'
import { salvage } from '../../../backup/salvage/salvage.ts'
import { settingsOn } from '../../../backup/settings.ts'
import { StateReader } from '../../../backup/state-reader.ts'
import { makeInvitation } from '../../../client/admin/members.ts'
import { CONFIG_FILES } from '../../../protocol/backup-files.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { BackupLab, command, filesIn, flipBit, nodeIn, outputOf } from '../../support/backup-lab.ts'
import { DAMAGES, damageFor, HIDDEN_DAMAGES } from '../../support/damages.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const numbered = (prefix: string, count: number, bytes: (at: number) => number) =>
  new Map(
    Array.from({ length: count }, (_, at) => [
      `${prefix}${100 + at}`,
      randomBytes(bytes(at) / 2).toString('hex'),
    ]),
  )
const KEYS = numbered('key/', 150, (at) => (at === 70 ? 70_000 : 600))
const FILES = numbered('photos/', 24, (at) => (at % 12 === 5 ? 20_000 : 5000))
let lab: BackupLab

test.before(async () => {
  lab = await BackupLab.start()
  const db = await lab.node.client()
  await Promise.all(Array.from(KEYS, ([key, value]) => db.put(key, value)))
  await lab.raft('bucket create photos')
  for (const [path, content] of FILES) await lab.put(path, content)
  await lab.raft('backup init T')
  for (const round of [1, 2, 3]) {
    await db.put('round', `${round}`)
    await lab.raft('backup run T')
  }
  await lab.raft('backup prune T --keep 1d:400d')
})
test.after(() => lab.node.stop())

function copyOfTarget(): string {
  const folder = temporaryDirectory()
  cpSync(lab.folder, folder, { recursive: true })
  return folder
}

/** Reads all but the chunks, as a restore and a prune do. */
async function contentsOf(location: string, key: string | null = null) {
  const repository = await Repository.open({ location, key })
  const states = []
  for (const backup of await repository.backups(await repository.names())) {
    const parts = []
    for await (const part of repository.snapshotOf(backup)) parts.push(part)
    states.push([
      backup.id,
      Buffer.concat(parts).toString('latin1'),
      await repository.blobsOf(backup),
    ])
  }
  const { removed } = await planPrune(repository, [{ everyMs: 1, count: 9 }], {
    isAlone: true,
  }).catch((error) => {
    // A prune stops at a file of which it cannot even tell the size.
    assert.match(error.message, /^the size of \S+ cannot be read/)
    return { removed: [] }
  })
  return JSON.stringify([repository.owner, await settingsOn(repository), states, removed])
}

async function withEachDamage(
  folder: string,
  check: (path: string, what: string) => Promise<void>,
) {
  for (const path of filesIn(folder)) {
    for (const [name, damage] of Object.entries(DAMAGES)) {
      const putBack = damageFor(join(folder, path), damage)
      await check(path, `${path} ${name}`)
      putBack()
    }
  }
}

test('no damaged file costs a backup its keys or metadata, and verify names and repairs it', async () => {
  const folder = copyOfTarget()
  const whole = await contentsOf(folder)
  const target = `${folder} --no-encryption`
  assert.is(JSON.parse(whole)[2].length, 3)
  await withEachDamage(folder, async (path, what) => {
    assert.ok((await contentsOf(folder)) === whole, what)
    // A verification reads the whole target, so it follows only some of the damages.
    if (/ cut$|^(segments|settings.copy).* deleted$|^segments.* E(ISDIR|LOOP)$/.test(what)) return
    const found = await outputOf(`backup verify ${target}`, 1)
    assert.match(found, path.replace(/^(raft-p2p-backup.json).*/, '$1'))
    if (path.startsWith('chunks/')) return assert.is(new Set(found.match(/photos\/\d+/g)).size, 1)
    assert.match(await outputOf(`backup verify ${target} --repair`), 'Wrote 1 file anew')
    assert.ok(
      readFileSync(join(folder, path)).equals(readFileSync(join(lab.folder, path))) ||
        path.endsWith('.json') ||
        path.endsWith('.json.copy'),
      what,
    )
  })
})

test('no flipped bit in the configuration keeps a target from being opened', async () => {
  const folder = copyOfTarget()
  const path = join(folder, CONFIG_FILES[0])
  const { owner } = await Repository.open({ location: folder, key: null })
  for (let at = 0; at < statSync(path).size; at++) {
    flipBit(path, at)
    assert.is((await Repository.open({ location: folder, key: null })).owner, owner, `byte ${at}`)
    flipBit(path, at)
  }
})

for (const [name, damage] of Object.entries(HIDDEN_DAMAGES))
  test(`the machine is lost, and a shared segment is damaged: each backup is restored: ${name}`, async () => {
    const folder = copyOfTarget()
    for (const path of filesIn(folder))
      if (/^(segments|backups)\/[^.]*$|json$/.test(path)) damage(join(folder, path))
    for (const round of [1, 3]) {
      const data = temporaryDirectory()
      await outputOf(`backup restore ${folder} --no-encryption --at ${round} --data ${data}`)
      const node = await nodeIn(data)
      const db = await node.client()
      assert.equal(
        [await db.get('round'), await db.get('key/170')],
        [`${round}`, KEYS.get('key/170')],
      )
      await node.stop()
    }
  })

for (const format of [1, 2])
  test(`one run gives the backups of format ${format} in an existing target their second copies`, async () => {
    const location = temporaryDirectory()
    const key = 'the key of the fixture'
    const fixture = fileURLToPath(
      new URL(`../../fixtures/backup-${format}/target`, import.meta.url),
    )
    if (format === 1) cpSync(fixture, location, { recursive: true })
    else unpackFixture(fixture, location)
    const keyFile = join(temporaryDirectory(), 'key')
    const old = filesIn(location).filter((path) => /^(segments|states|backups)/.test(path))
    writeFileSync(keyFile, key)
    const target = `${location} --key-file ${keyFile}`
    assert.match(await outputOf(`backup verify ${target}`), 'only once')
    await lab.raft(`backup init ${target} --take-over`)
    await lab.raft(`backup run ${target}`)
    const whole = await contentsOf(location, key)
    for (const path of old) if (!path.endsWith('-copy')) rmSync(join(location, path))
    assert.ok((await contentsOf(location, key)) === whole)
    await lab.raft(`backup run ${target}`)
    assert.equal(
      old.filter((path) => !existsSync(join(location, path))),
      [],
    )
  })

async function lastBackup(location: string): Promise<[Repository, StoredBackup, string[]]> {
  const repository = await Repository.open({ location, key: null })
  const backup = await repository.backup(`${(await repository.names()).at(-1)}`)
  const { state } = await repository.indexOf(backup)
  return [repository, backup, state.map(({ id }) => PATHS.segment(id))]
}

const lose = (folder: string, path = '', damage: (path: string) => void = rmSync): void => {
  for (const one of copiesOf(path)) damage(join(folder, one))
}
const LOSSES = Object.entries({ deleted: rmSync, EIO: DAMAGES.EIO })

async function itemsOf(
  state: StateReader,
  table: 'keys' | 'catalog',
): Promise<Map<string, string>> {
  const items = new Map<string, string>()
  for await (const { key, value } of state.items(table, table === 'keys' ? 'key/' : 'o'))
    items.set(`${Buffer.from(key)}`, Buffer.from(value).toString('latin1'))
  return items
}

for (const [name, damage] of LOSSES)
  test(`without both files of a segment, a salvage keeps all that is in the others, and names each loss: ${name}`, async () => {
    const [whole, backup, paths] = await lastBackup(lab.folder)
    const { state: segments } = await whole.indexOf(backup)
    assert.ok(paths.length > 3)
    for (const [at, path] of paths.entries()) {
      const folder = copyOfTarget()
      lose(folder, path, damage)
      const { snapshot, gaps } = await salvage(
        await Repository.open({ location: folder, key: null }),
        backup,
      )
      const rest = new StateReader(Infinity, async function* () {
        yield* snapshot()
      })
      let lostBytes = 0
      for (const table of ['keys', 'catalog'] as const) {
        const before = await itemsOf(whole.stateOf(backup), table)
        const after = await itemsOf(rest, table)
        for (const [key, value] of after)
          assert.ok(before.get(key) === value, `${key} is as it was`)
        const lost = [...before].filter(([key]) => !after.has(key))
        // The first and the last item may lie in the segment only in part.
        for (const [, value] of lost.slice(1, -1)) lostBytes += value.length
        for (const [key] of lost) {
          const isNamed = gaps.some(
            (gap) =>
              gap.table === table &&
              `${Buffer.from(gap.after ?? [])}` < key &&
              (!gap.before || key < `${Buffer.from(gap.before)}`),
          )
          assert.ok(isNamed, `segment ${at}: ${key} is in no gap`)
        }
      }
      assert.ok(lostBytes <= Number(segments[at]?.size), `segment ${at} costs ${lostBytes} bytes`)
    }
  })

test('a look-up finds each key that a scan reaches before the damage', async () => {
  const folder = copyOfTarget()
  const [, backup, paths] = await lastBackup(folder)
  lose(folder, `${paths.find((path) => readFileSync(join(folder, path)).includes('key/200'))}`)
  const state = (await Repository.open({ location: folder, key: null })).stateOf(backup)
  const keys: string[] = []
  const scan = async () => {
    for await (const { key } of state.items('keys', '')) keys.push(`${Buffer.from(key)}`)
  }
  assert.instance(await scan().catch((error) => error), Error)
  assert.ok(await state.value('keys', keys.at(-1) as string), `${keys.length} keys`)
})

for (const [name, damage] of LOSSES)
  test(`the commands give the intact files, and a salvage a cluster that works: ${name}`, async () => {
    const [, , paths] = await lastBackup(lab.folder)
    const holding = (text: string) =>
      paths.find((path) => readFileSync(join(lab.folder, path)).includes(text))
    // The first segment has the configuration, and the last one the store and the counters.
    for (const lost of [
      [paths[0], holding('bphotos')],
      [holding('key/200'), paths.at(-1)],
    ]) {
      const folder = copyOfTarget()
      const data = temporaryDirectory()
      const out = temporaryDirectory()
      const target = `${folder} --no-encryption`
      for (const path of new Set(lost)) lose(folder, path, damage)
      const { output } = await command(`backup get ${target} photos/ ${out}`)
      const intact = filesIn(out).map((name) => `photos/${name}`)
      if (intact.length < FILES.size) assert.match(output, 'Lost: any files')
      assert.match(await outputOf(`backup restore ${target} --data ${data}`, 1), '--salvage')
      assert.match(
        await outputOf(`backup restore ${target} --salvage --data ${data}`, 1),
        'Lost: any keys',
      )
      const node = await nodeIn(data)
      try {
        const copies = temporaryDirectory()
        const raft = (line: string) => outputOf(`${line} --data ${data}`)
        if (intact.length > 0) await raft(`files get photos/ ${copies}`)
        assert.equal(filesIn(copies), filesIn(out))
        for (const path of intact) {
          assert.ok(`${readFileSync(join(copies, path.slice(7)))}` === FILES.get(path), path)
          await raft(`files rm ${path}`)
        }
        assert.not.match(await raft('bucket list --json'), /"objects": ?[1-9]/)
        await raft(`backup init ${out}/new --no-encryption`)
        await raft(`backup run ${out}/new --no-encryption`)
      } finally {
        await node.stop()
      }
    }
  })

for (const [name, damage] of LOSSES)
  test(`a whole file of format 1 is salvaged around a lost piece, also without another backup: ${name}`, async () => {
    const other = await BackupLab.start()
    try {
      const db = await other.node.client()
      const keys = numbered('key/', 120, () => 40_000)
      await Promise.all(Array.from(keys, ([key, value]) => db.put(key, value)))
      await other.raft('backup init T')
      const { allowSegments } = Repository.prototype
      Repository.prototype.allowSegments = async () => false
      await other
        .raft('backup run T')
        .finally(() => Object.assign(Repository.prototype, { allowSegments }))
      const pieces = filesIn(other.folder).filter((path) => /\.\d+$/.test(path))
      for (const piece of [pieces[0], pieces.at(-2)]) lose(other.folder, piece, damage)
      const data = temporaryDirectory()
      const said = await outputOf(`backup restore ${other.target} --salvage --data ${data}`, 1)
      assert.match(said, /so set them again.*a new secret/s)
      assert.not.match(said, 'NEW topic')
      const node = await nodeIn(data)
      const { key: invitation } = await makeInvitation(await node.client())
      assert.type(invitation, 'string', 'the topic alone admits nothing')
      const found = []
      for await (const { key, value } of (await node.client()).list('key/'))
        found.push(keys.get(key) === value)
      await node.stop()
      assert.ok(found.length > 10 && found.length < keys.size && found.every(Boolean), `${found}`)
    } finally {
      await other.node.stop()
    }
  })

test.run()
