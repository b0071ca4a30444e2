// timeout: 400 s
// long
/** What a repeated copy of a folder reads and flushes, and what comes back besides the content. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { cleanUp, ROOT, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { startSite } from './folder-site.ts'

const cwd = fs.realpathSync(temporaryDirectory())
const at = (name: string): string => join(cwd, name)
const textAt = (name: string): string => fs.readFileSync(at(name), 'utf8')
const setDate = (name: string, seconds: number) => fs.utimesSync(at(name), seconds, seconds)
const modeAt = (name: string): string => (fs.statSync(at(name)).mode & 0o7777).toString(8)
const dateAt = (name: string): number => Math.round(fs.statSync(at(name)).mtimeMs) / 1000
const namesIn = (name: string) => fs.readdirSync(at(name), { recursive: true }).map(String).sort()
/** A file is not remembered within a tick of its last change. */
const untilAtRest = () => sleep(150)
const NFC = '\u00e9'
const NFD = 'e\u0301'
const JUNE_2015 = 1433160000.25

let site: Awaited<ReturnType<typeof startSite>>
test.before(async () => {
  site = await startSite(cwd)
})
test.after(cleanUp)

async function keysAt(Prefix: string): Promise<string[]> {
  const { Contents = [] } = await site.sdk.listObjectsV2({ Bucket: 'box', Prefix })
  return Contents.map(({ Key = '' }) => Key.slice(Prefix.length)).sort()
}

/** Runs a command, and returns what it did below the working directory. */
async function traced(line: string, env: NodeJS.ProcessEnv = {}) {
  const FILE_TRACE = join(writeFiles(temporaryDirectory(), { trace: '' }), 'trace')
  const NODE_OPTIONS = `--require=${join(ROOT, 'test/fixtures/file-trace.cjs')}`
  const all = { ...site.env, ...env, FILE_TRACE, NODE_OPTIONS }
  const end = await raft([...line.split(' '), '--json'], { env: all, cwd, deadlineMs: 120_000 })
  assert.equal([end.code, end.stderr], [0, ''])
  const steps = fs
    .readFileSync(FILE_TRACE, 'utf8')
    .split('\n')
    .map((one) => one.split(' ') as [string, string])
    .filter(([, path]) => path?.startsWith(cwd))
    .map(([what, path]) => [what, relative(cwd, path)] as const)
  const read = [...new Set(steps.filter(([what]) => what === 'read').map(([, path]) => path))]
  return { files: JSON.parse(end.stdout).files, read: read.sort(), steps }
}

const onLinux = process.platform === 'linux' ? test : test.skip
onLinux('a repeated copy reads nothing, but sees a change of the same size and date', async () => {
  writeFiles(at('daily'), { a: 'old', 'in/b': randomBytes(300_000) })
  for (const name of ['daily/a', 'daily/in/b']) setDate(name, JUNE_2015)
  await untilAtRest()
  const put = 'files put daily box/daily'
  const get = 'files get box/daily/ back'
  const cost = (line: string) => traced(line).then(({ files, read }) => [files, read])
  assert.equal(await cost(put), [2, ['daily/a', 'daily/in/b']])
  assert.equal(
    [await cost(put), await cost(get), await cost(get)],
    [
      [0, []],
      [2, []],
      [0, []],
    ],
  )
  writeFiles(cwd, { 'daily/a': 'new', 'back/in/b': randomBytes(300_000) })
  for (const name of ['daily/a', 'back/in/b']) setDate(name, JUNE_2015)
  assert.equal(await cost(put), [1, ['daily/a']])
  assert.equal(await cost(get), [2, ['back/a', 'back/in/b']])
  execFileSync('diff', ['-r', 'daily', 'back'], { cwd })
  // The cache knows files, and says nothing of the bucket.
  await site.sdk.putObject({ Bucket: 'box', Key: 'daily/a', Body: 'bad' })
  await site.sdk.deleteObject({ Bucket: 'box', Key: 'daily/in/b' })
  assert.is((await traced(put)).files, 2)
})

test('Bun and Deno see a change of the same size and date too', async () => {
  for (const runtime of ['bun', 'deno'] as const)
    for (const a of ['old', 'new']) {
      writeFiles(at(`same-${runtime}`), { a })
      setDate(`same-${runtime}/a`, JUNE_2015)
      await untilAtRest()
      const { files } = await site.run(`files put same-${runtime} box/${runtime}`, 0, runtime)
      assert.is(files, 1, runtime)
    }
})

onLinux('a copy of the home folder keeps its cache elsewhere', async () => {
  const env = { HOME: writeFiles(at('home'), { a: 'a' }), XDG_CACHE_HOME: '' }
  await untilAtRest()
  await traced('files put home box/home', env)
  assert.equal((await traced('files put home box/home', env)).read, [])
  assert.equal(namesIn('home'), ['a'])
})

onLinux('get flushes a file before its rename, and each folder once at the end', async () => {
  writeFiles(at('flushed'), { a: 'a', 'x/y/b': 'b', 'x/y/c': 'c', 'x/y/d': 'd' })
  await site.run('files put flushed box/flushed')
  const { steps } = await traced('files get box/flushed/ made/deep')
  const isDraft = (path: string) => path.endsWith('.tmp')
  const drafts = new Set(steps.map(([, path]) => path).filter(isDraft))
  assert.equal([...drafts].map(dirname).sort(), ['made/deep', ...Array(3).fill('made/deep/x/y')])
  for (const draft of drafts)
    assert.equal(
      steps.filter(([, path]) => path === draft).map(([what]) => what),
      ['flush', 'rename'],
    )
  assert.equal(
    steps
      .slice(2 * drafts.size)
      .map((one) => one.join(' '))
      .sort(),
    ['', 'made', 'made/deep', 'made/deep/x', 'made/deep/x/y'].map((one) => `flush ${one}`),
  )
})

test('dates and the executable bit come back, on each runtime', async () => {
  writeFiles(at('dated'), { photo: 'p', tool: 't', moon: 'm' })
  for (const name of ['photo', 'tool']) setDate(`dated/${name}`, JUNE_2015)
  fs.utimesSync(at('dated/moon'), new Date(), new Date(-14182940_000))
  fs.chmodSync(at('dated/tool'), 0o4755)
  for (const runtime of ['node', 'bun', 'deno'] as const) {
    await site.run(`files put dated box/dated-${runtime}`, 0, runtime)
    await site.run(`files get box/dated-${runtime}/ ${runtime}`, 0, runtime)
    const photo = `${runtime}/photo`
    const tool = `${runtime}/tool`
    assert.equal([dateAt(photo), modeAt(photo), modeAt(tool)], [JUNE_2015, '600', '700'], runtime)
    const again = await site.run(`files put ${runtime} box/dated-${runtime}`, 0, runtime)
    assert.equal([again.present, again.updated], [3, 0], runtime)
  }
  assert.is(dateAt('node/moon'), -14182940)
})

test('a script stays executable when get replaces it from a source that is not', async () => {
  writeFiles(at('source'), { script: 'new' })
  fs.chmodSync(at('source/script'), 0o644)
  await site.run('files put source box/scripts')
  for (const line of ['box/scripts/ installed', 'box/scripts/script installed/script']) {
    writeFiles(at('installed'), { script: 'older' })
    fs.chmodSync(at('installed/script'), 0o755)
    await site.run(`files get ${line}`)
    const found = [fs.readFileSync(at('installed/script'), 'utf8'), modeAt('installed/script')]
    assert.equal(found, ['new', '755'], line)
  }
})

test('a date or mode that changed alone arrives without content, and the rest stays', async () => {
  const files = { large: randomBytes(99_000), small: 's' }
  writeFiles(at('alone'), files)
  const kept = { Bucket: 'box', CacheControl: 'no-store', Tagging: 'a=b' }
  for (const [name, Body] of Object.entries(files))
    await site.sdk.putObject({ ...kept, Key: `alone/${name}`, Body, Metadata: { own: 'x' } })
  const figures = async (line: string) => {
    const { files, size, present, updated } = await site.run(line)
    return [files, size, present, updated]
  }
  // An object without a date does not take the date of the original away.
  setDate('alone/large', JUNE_2015)
  setDate('alone/small', 1e9)
  assert.equal(await figures('files get box/alone/ alone'), [0, 0, 2, 0])
  await site.run('files get box/alone/ copy')
  assert.equal(await figures('files put copy box/alone'), [0, 0, 2, 0])
  const head = () => site.sdk.headObject({ Bucket: 'box', Key: 'alone/large' })
  const before = await head()
  fs.chmodSync(at('alone/large'), 0o755)
  assert.equal(await figures('files put alone box/alone'), [0, 0, 2, 2])
  const { Metadata, CacheControl, LastModified } = await head()
  assert.equal(Metadata, { own: 'x', mtime: `${JUNE_2015}`, mode: '100755' })
  assert.equal([CacheControl, LastModified], ['no-store', before.LastModified])
  assert.is(
    (await site.sdk.getObjectTagging({ Bucket: 'box', Key: 'alone/small' })).TagSet?.length,
    1,
  )
  fs.chmodSync(at('copy/large'), 0o640)
  assert.equal(await figures('files get box/alone/ copy'), [0, 0, 2, 2])
  assert.equal([dateAt('copy/small'), modeAt('copy/large')], [1e9, '750'])
  fs.chmodSync(at('alone/large'), 0o644)
  assert.equal(await figures('files put alone box/alone'), [0, 0, 2, 1])
  assert.equal(await figures('files get box/alone/ copy'), [0, 0, 2, 0])
  assert.is(modeAt('copy/large'), '750')
  await site.run('files get box/alone/ fresh')
  execFileSync('diff', ['-r', 'alone', 'fresh'], { cwd })
})

test('metadata of another form is ignored or refused, and so is that of other content', async () => {
  const Metadata = { mtime: 'yesterday', mode: 'rwx' }
  await site.sdk.putObject({ Bucket: 'box', Key: 'odd', Body: 'odd', Metadata })
  const { modifiedMs, etag, stderr } = await site.run('files get box/odd')
  assert.equal([dateAt('odd'), modeAt('odd'), stderr], [modifiedMs / 1000, '600', ''])
  await asAdmin(site.node ?? (assert.unreachable() as never), async (admin) => {
    const set = (given: object) =>
      askFiles(admin, 'setMetadata', {
        bucket: 'box',
        key: 'odd',
        etag,
        metadata: {},
        ...given,
      }).then(
        () => 'done',
        ({ code }) => code,
      )
    assert.is(await set({ etag: 'another' }), 'compare-failed')
    assert.is(await set({ metadata: { mtime: '1\r\nx: y' } }), 'bad-request')
    assert.is(await set({ key: 'absent' }), 'not-found')
  })
})

const withRclone = areInstalled('rclone') ? test : test.skip
withRclone('rclone reads our dates and modes, and we read its', async () => {
  writeFiles(at('both'), { photo: 'p', tool: 't' })
  for (const name of ['photo', 'tool']) setDate(`both/${name}`, JUNE_2015)
  fs.chmodSync(at('both/tool'), 0o755)
  await site.run('files put both box/ours')
  await site.run('files put both/tool box/ours/single')
  await site.rclone('copy --metadata store:box/ours by-rclone')
  await site.rclone('copy --metadata both store:box/theirs')
  await site.run('files get box/theirs/ by-us')
  await site.run('files get box/theirs/tool by-us/single')
  for (const [folder, modes] of Object.entries({
    'by-rclone': [modeAt('both/photo'), '755', '755'],
    'by-us': ['600', '700', '700'],
  })) {
    const names = ['photo', 'tool', 'single'].map((name) => `${folder}/${name}`)
    assert.equal([names.map(dateAt), names.map(modeAt)], [Array(3).fill(JUNE_2015), modes])
  }
  assert.is((await site.run('files put both box/theirs')).updated, 0)
  await site.rclone('copy both store:box/plain')
  await site.run('files get box/plain/ plain')
  assert.is(dateAt('plain/photo'), JUNE_2015)
})

onLinux('names from a Mac meet their composed twins, and real twins stay apart', async () => {
  writeFiles(at('linux'), { [`${NFC}/${NFC}`]: 'old' })
  writeFiles(at('mac'), { [`${NFD}/${NFD}`]: 'new', [`${NFD}/more`]: 'more' })
  await site.run('files put linux box/names')
  assert.equal(await site.counts('files put mac box/names'), [2, 1, 0])
  assert.equal(await keysAt('names/'), [`${NFC}/more`, `${NFC}/${NFC}`])
  assert.equal(await site.counts('files get box/names/ mac'), [0, 0, 2])
  await site.sdk.putObject({ Bucket: 'box', Key: `names/${NFC}/${NFD}`, Body: 'twin' })
  assert.equal(await site.counts('files get box/names/ linux'), [3, 1, 0])
  assert.equal(
    [NFC, NFD].map((one) => textAt(`linux/${NFC}/${one}`)),
    ['new', 'twin'],
  )
})

test('--exclude leaves files alone on both sides, and --skip-links exits with 0', async () => {
  writeFiles(at('some'), {
    a: 'a',
    'b,c.tmp': 'b',
    'in/d.tmp': 'd',
    'cache/e': 'e',
    'in/cache/f': 'f',
  })
  fs.symlinkSync('a', at('some/link'))
  execFileSync('mkfifo', [at('some/cache/pipe')])
  await site.sdk.putObject({ Bucket: 'box', Key: 'some/in/d.tmp', Body: 'stored' })
  const put = 'files put some box/some --exclude *.tmp --exclude /cache/'
  assert.match((await site.run(put, 1)).failed[0].problem, '--skip-links')
  const { skippedLinks, present, stderr } = await site.run(`${put} --skip-links`)
  assert.equal([skippedLinks, present, stderr], [1, 2, ''])
  assert.equal(await keysAt('some/'), ['a', 'in/cache/f', 'in/d.tmp'])
  writeFiles(at('part'), { 'in/d.tmp': 'own' })
  await site.run('files get box/some/ part --exclude cache --exclude *.tmp')
  assert.equal([namesIn('part'), textAt('part/in/d.tmp')], [['a', 'in', 'in/d.tmp'], 'own'])
  for (const line of ['put some/a box/ --skip-links', 'get box/some/a --exclude a'])
    assert.match((await site.run(`files ${line}`, 2)).message, 'is for a folder')
})

test('--dry-run names what a copy would do, and a path that matches nothing is named', async () => {
  writeFiles(at('plan'), { same: 'a', changed: 'b', dated: 'c', 'private/d': 'd' })
  await site.run('files put plan box/plan --exclude plan/private')
  writeFiles(at('plan'), { changed: 'x', 'new/e': 'e' })
  fs.mkdirSync(at('plan/empty'))
  setDate('plan/dated', JUNE_2015)
  const planOf = async (line: string) => {
    const { planned, stderr } = await site.run(`files ${line} --dry-run`)
    return [...planned.map((one: object) => Object.values(one).join(' ')), stderr.trim()]
  }
  const put = 'put plan box/plan --exclude plan/privat --exclude /private/ --exclude *.none'
  for (const _ of ['changes nothing', 'so it is the same again'])
    assert.equal(await planOf(put), [
      'plan/changed replaced',
      'plan/dated updated',
      'plan/new/e added',
      'raft-p2p: warning: --exclude "plan/privat" matches nothing in the source',
    ])
  assert.equal(await keysAt('plan/'), ['changed', 'dated', 'same'])
  const get = ['box/plan/changed replaced', 'box/plan/dated updated', '']
  assert.equal(await planOf('get box/plan/ plan'), get)
  assert.equal([textAt('plan/changed'), dateAt('plan/dated')], ['x', JUNE_2015])
  assert.match(
    (await planOf('get box/plan/ absent --exclude x/y')).join(),
    /plan\/same added.*"x\/y" matches/,
  )
  assert.not(fs.existsSync(at('absent')))
})

test.run()
