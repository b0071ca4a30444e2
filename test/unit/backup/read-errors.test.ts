// long
/** Every command treats an unreadable file as damaged, but no failure of a whole target. */
import { randomBytes } from 'node:crypto'
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { planPrune } from '../../../backup/prune.ts'
import { copiesOf, PATHS, Repository } from '../../../backup/repository.ts'
import { tiersOf } from '../../../backup/settings.ts'
import { FolderTarget } from '../../../backup/targets/folder.ts'
import { CommandError } from '../../../base/command-error.ts'
import { BackupLab, command, filesIn, outputOf } from '../../support/backup-lab.ts'
import { DAMAGES, READ_ERRORS } from '../../support/damages.ts'
import { MockS3 } from '../../support/mock-s3.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const CONTENTS = { bad: randomBytes(20_000), good: randomBytes(30_000) }
const { read } = FolderTarget.prototype
const whole = temporaryDirectory()
let lab: BackupLab
let chunk = ''

const fresh = (): string => join(temporaryDirectory(), 'new')

function failReads(fails: (path: string) => boolean): void {
  FolderTarget.prototype.read = async function (path) {
    if (fails(path)) throw new CommandError('io', 'the cable is loose')
    return read.call(this, path)
  }
}

test.before(async () => {
  lab = await BackupLab.start()
  await lab.raft('bucket create photos')
  for (const [name, content] of Object.entries(CONTENTS)) await lab.put(`photos/${name}`, content)
  await lab.raft('backup init T')
  for (const _ of [1, 2]) await lab.raft('backup run T')
  chunk = `${filesIn(lab.folder).find((one) => readFileSync(join(lab.folder, one)).includes(CONTENTS.bad))}`
  cpSync(lab.folder, whole, { recursive: true })
})
test.after.each(() => {
  FolderTarget.prototype.read = read
  rmSync(lab.folder, { recursive: true })
  cpSync(whole, lab.folder, { recursive: true })
})
test.after(() => lab.node.stop())

for (const [name, damage] of Object.entries(DAMAGES))
  test(`a chunk costs only its file, and is repaired: ${name}`, async () => {
    damage(join(lab.folder, chunk))
    for (const flag of ['', ' --salvage'])
      assert.match(
        await outputOf(`backup restore ${lab.target}${flag} --data ${fresh()}`, 1),
        /Damaged: photos\/bad\n.*(lost 1 chunk|1 chunk could not be read)/s,
      )
    const got = fresh()
    const exported = fresh()
    assert.match(await lab.raft(`backup get T photos/ ${got}`, 1), `photos/bad: ${chunk} is `)
    assert.match(await lab.raft(`export --all ${exported} --from T`, 1), `${chunk} is `)
    for (const folder of [got, `${exported}/buckets/photos`])
      assert.equal(filesIn(folder), ['good'])
    assert.match(
      await lab.raft('undo files photos --to twin --from T --yes', 1),
      'damaged data for 1 file: twin/bad',
    )
    await lab.raft('files rm twin/good')
    const { damaged, unreadable } = JSON.parse(await lab.raft('backup verify T --json', 1))
    assert.equal(
      [damaged.map(({ file }: { file: string }) => file), unreadable],
      [['photos/bad', 'photos/bad'], name in READ_ERRORS ? 1 : 0],
    )
    assert.match(await lab.raft('backup verify T --repair'), /Wrote 1 file anew.*OK/s)
    assert.ok(readFileSync(join(lab.folder, chunk)).equals(readFileSync(join(whole, chunk))))
  })

test('a target that fails in the middle of a command is an error, and has no damage', async () => {
  for (const line of [
    `backup restore ${lab.target} --salvage --data ${fresh()}`,
    `backup verify ${lab.target} --repair --data ${lab.data}`,
    `backup get ${lab.target} photos/ ${fresh()}`,
    `export --all ${fresh()} --from ${lab.target}`,
    `undo files photos --to twin --yes --from ${lab.target} --data ${lab.data}`,
  ]) {
    let isGone = false
    failReads((path) => (isGone ||= path.startsWith('chunks/')))
    const { code, output } = await command(line)
    assert.is.not(code, 0, line)
    assert.match(output, 'the cable is loose')
    assert.not.match(output, /damaged|unreadable|photos\/(good|bad)/i)
  }
})

test('a read that fails once is no damage', async () => {
  const tried = new Set<string>()
  failReads((path) => !path.startsWith('raft-p2p') && !tried.has(path) && !!tried.add(path))
  assert.match(await lab.raft('backup verify T'), 'OK 2 backups and 2 chunks')
})

test('a file that stays unreadable after its repair is not called whole', async () => {
  failReads((path) => path === chunk || path.endsWith('.index'))
  const found = JSON.parse(await lab.raft('backup verify T --repair --json', 1))
  assert.equal([found.damaged.length, found.damagedCopies.length, found.unreadable], [2, 2, 3])
})

test('a prune deletes nothing because of a file that it cannot read', async () => {
  await lab.raft('backup prune T --keep 1d:400d')
  const repository = await Repository.open({ location: lab.folder, key: null })
  const [name = ''] = await repository.names()
  const before = filesIn(lab.folder)
  for (const path of [PATHS.manifest(name), PATHS.index(name), PATHS.settings]) {
    failReads((one) => copiesOf(path).includes(one))
    assert.match(await lab.raft('backup prune T --keep 1d:1d', 1), /unreadable|is damaged/)
    assert.equal(filesIn(lab.folder), before)
  }
})

test('the last whole backup stays, although a read-back could not read its chunk', async () => {
  await lab.put('photos/lost', randomBytes(20_000))
  await lab.raft('backup run T')
  const lost = filesIn(lab.folder).filter(
    (one) => /^chunks/.test(one) && !filesIn(whole).includes(one),
  )
  for (const path of lost) rmSync(join(lab.folder, path))
  READ_ERRORS.EIO(join(lab.folder, chunk))
  const repository = await Repository.open({ location: lab.folder, key: null })
  const planning = { isAlone: true, damaged: [chunk] }
  const { removed } = await planPrune(repository, tiersOf('1d:1d'), planning)
  assert.equal(
    removed.map(({ id }) => id),
    [1],
  )
  await lab.raft('files rm photos/lost')
})

test('a backup with an unreadable chunk displaces no readable one', async () => {
  await lab.put('photos/new', randomBytes(20_000))
  await lab.raft('backup run T')
  const damaged = filesIn(lab.folder).filter(
    (one) => /^chunks/.test(one) && !filesIn(whole).includes(one),
  )
  for (const path of damaged) READ_ERRORS.EIO(join(lab.folder, path))
  const repository = await Repository.open({ location: lab.folder, key: null })
  const { removed } = await planPrune(repository, tiersOf('1d:1d'), { isAlone: true, damaged })
  assert.equal(
    removed.map(({ id }) => id),
    [1],
  )
  const restored = await outputOf(`backup restore ${lab.target} --data ${fresh()}`, 1)
  assert.match(restored, /1 chunk could not be read, and may be intact: .*EIO.*backup refill/)
  assert.not.match(restored, 'has lost')
  await lab.raft('files rm photos/new')
})

test('an object that always gives 500 is damaged, but a bucket that does is waited for', async () => {
  const env = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' }
  const verified = async (fault: MockS3['fault']) => {
    const mock = Object.assign(await MockS3.start(), { fault })
    for (const path of filesIn(whole)) mock.objects.set(path, readFileSync(join(whole, path)))
    const line = `backup verify ${mock.url} --no-encryption --repair --data ${lab.data}`
    return (await command(line, env)).output
  }
  let isBroken = true
  let endMs = 0
  const [one, all] = await Promise.all([
    verified((method, key) => {
      if (key === chunk && method === 'PUT') isBroken = false
      return key === chunk && isBroken && '500 InternalError'
    }),
    verified((_, key) => {
      if (key === chunk) endMs ||= performance.now() + 14_000
      return performance.now() < endMs && '500 InternalError'
    }),
  ])
  assert.match(one, /Wrote 1 file anew.*OK/s)
  assert.match(all, 'OK 2 backups')
  assert.not.match(all, 'Wrote')
})

test.run()
