/** The helper that writes every file whole, on the real file system. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AtomicFile, isTemporaryName, writeWhole } from '../../../../base/files/atomic-file.ts'
import { makeOwnedDirectory } from '../../../../base/files/owner.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const OUTPUT = { isOutput: true }
const OTHER = 54_321
/** Above the largest process id of Linux and macOS. */
const NO_PID = 4_200_000

function textOf(path: string): string {
  return fs.readFileSync(path, 'utf8')
}

function accessOf(path: string): readonly number[] {
  const { uid, gid, mode } = fs.lstatSync(path)
  return [uid, gid, mode & 0o777]
}

function failsWith(code: string, work: () => unknown): void {
  assert.throws(work, (error: { code?: string }) => error.code === code, code)
}

const drafts = suite('whole files')

drafts('overlapping writers never share a temporary file', () => {
  const folder = temporaryDirectory()
  const path = `${folder}/backup`
  writeWhole(path, 'old')
  const first = new AtomicFile(path)
  const second = new AtomicFile(path)
  first.write(Buffer.from('first'))
  second.write(Buffer.from('sec'))
  assert.is(textOf(path), 'old')
  first.commit()
  second.discard()
  assert.is(textOf(path), 'first')
  assert.equal(fs.readdirSync(folder), ['backup'])
})

drafts('drafts of dead or long idle writers are removed, and no other file', () => {
  const folder = temporaryDirectory()
  const living = new AtomicFile(`${folder}/monday`)
  const [own = ''] = fs.readdirSync(folder)
  assert.ok(isTemporaryName(own))
  const dead = own.replace(`-${process.pid}-`, `-${NO_PID}-`)
  const [remote = '', idle = ''] = ['0', '1'].map((digit) =>
    dead.replace(/p2p-\w+/, `p2p-${digit.repeat(8)}`),
  )
  for (const name of [dead, remote, idle, 'tuesday.tmp']) fs.writeFileSync(`${folder}/${name}`, '')
  for (const name of [idle, 'tuesday.tmp']) fs.utimesSync(`${folder}/${name}`, 1, 1)
  writeWhole(`${folder}/tuesday`, '')
  assert.equal(fs.readdirSync(folder).sort(), [own, remote, 'tuesday', 'tuesday.tmp'].sort())
  living.discard()
})

drafts('only a regular file is replaced', () => {
  const folder = temporaryDirectory()
  execFileSync('mkfifo', [`${folder}/pipe`])
  fs.symlinkSync('pipe', `${folder}/link`)
  fs.symlinkSync('loop', `${folder}/loop`)
  failsWith('EFTYPE', () => writeWhole(`${folder}/pipe`, ''))
  failsWith('EFTYPE', () => writeWhole(`${folder}/link`, ''))
  failsWith('ELOOP', () => writeWhole(`${folder}/loop`, ''))
  failsWith('EISDIR', () => writeWhole(folder, ''))
  failsWith('EISDIR', () => writeWhole(`${folder}/new/`, ''))
  const late = new AtomicFile(`${folder}/late`)
  fs.renameSync(`${folder}/pipe`, `${folder}/late`)
  failsWith('EFTYPE', () => late.commit())
  late.discard()
  assert.equal(fs.readdirSync(folder).sort(), ['late', 'link', 'loop'])
})

drafts('a link stays, and its target is written, even a missing one with a long name', () => {
  const folder = temporaryDirectory()
  const name = 'n'.repeat(255)
  fs.mkdirSync(`${folder}/disk/week`, { recursive: true })
  fs.symlinkSync('disk/week', `${folder}/current`)
  fs.symlinkSync(`../${name}`, `${folder}/disk/week/latest`)
  for (const text of ['made', 'replaced']) {
    writeWhole(`${folder}/current/latest`, text)
    assert.is(textOf(`${folder}/disk/${name}`), text)
  }
  assert.ok(fs.lstatSync(`${folder}/current/latest`).isSymbolicLink())
})

drafts('an output keeps its mode, and any other file is private', () => {
  const path = `${temporaryDirectory()}/file`
  writeWhole(path, '', OUTPUT)
  assert.is(accessOf(path)[2], 0o600)
  fs.chmodSync(path, 0o640)
  writeWhole(path, '', OUTPUT)
  assert.is(accessOf(path)[2], 0o640)
  writeWhole(path, '')
  assert.is(accessOf(path)[2], 0o600)
})

drafts('an exclusive write leaves a file that exists', () => {
  const folder = temporaryDirectory()
  writeWhole(`${folder}/topic`, 'first', { isExclusive: true })
  failsWith('EEXIST', () => writeWhole(`${folder}/topic`, 'second', { isExclusive: true }))
  assert.is(textOf(`${folder}/topic`), 'first')
  assert.equal(fs.readdirSync(folder), ['topic'])
})

// The process tests report the skip without root.
if (process.geteuid?.() === 0) {
  drafts("root's new files belong to the owner of the directory, but for outputs", () => {
    const folder = temporaryDirectory()
    fs.chownSync(folder, OTHER, OTHER + 1)
    makeOwnedDirectory(`${folder}/a/b`)
    writeWhole(`${folder}/a/b/identity`, '')
    assert.equal(accessOf(`${folder}/a`), [OTHER, OTHER + 1, 0o700])
    assert.equal(accessOf(`${folder}/a/b/identity`), [OTHER, OTHER + 1, 0o600])
    writeWhole(`${folder}/backup`, '', OUTPUT)
    assert.is(accessOf(`${folder}/backup`)[0], 0)
    fs.chownSync(`${folder}/backup`, OTHER + 2, OTHER + 3)
    writeWhole(`${folder}/backup`, '', OUTPUT)
    assert.equal(accessOf(`${folder}/backup`), [OTHER + 2, OTHER + 3, 0o600])
  })

  drafts('what another user has left in a shared directory gains nothing', () => {
    const shared = temporaryDirectory()
    const own = temporaryDirectory()
    fs.chmodSync(shared, 0o1777)
    fs.writeFileSync(`${own}/precious`, 'mine')
    fs.symlinkSync(`${own}/precious`, `${shared}/link`)
    fs.lchownSync(`${shared}/link`, OTHER, OTHER)
    failsWith('ELINK', () => writeWhole(`${shared}/link`, '', OUTPUT))
    assert.is(textOf(`${own}/precious`), 'mine')
    fs.writeFileSync(`${shared}/file`, '', { mode: 0o644 })
    fs.chownSync(`${shared}/file`, OTHER, OTHER)
    writeWhole(`${shared}/file`, 'secret', OUTPUT)
    assert.equal(accessOf(`${shared}/file`), [0, process.getegid?.(), 0o600])
  })
}

drafts.run()
