/** The parts of a folder's copy: the cache of hashes, the listing, names and patterns. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AtomicFile } from '../../../base/files/atomic-file.ts'
import { exclusionOf } from '../../../cli/objects/folders/exclusions.ts'
import { metadataOf } from '../../../client/files/local-metadata.ts'
import { CacheFile } from '../../../objects/folders/cache-file.ts'
import { counterpartsOf } from '../../../objects/folders/counterparts.ts'
import { KnownHashes, localFileOf } from '../../../objects/folders/known-hashes.ts'
import { matchNames, spellingsAmong, spellingsOnDisk } from '../../../objects/folders/spellings.ts'
import { isObjectKey } from '../../../protocol/object-names.ts'
import '../../support/seed.ts'

const NFC = '\u00e9'
const NFD = 'e\u0301'
const top = fs.mkdtempSync(join(tmpdir(), 'folder-parts-'))
const fresh = (): string => fs.mkdtempSync(join(top, 'one-'))
test.after(() => fs.rmSync(top, { recursive: true }))

/** Returns whether the next run trusts what `teach` has noted of a file. */
async function isRemembered(teach: (hashes: KnownHashes, path: string) => unknown) {
  const path = join(fresh(), 'file')
  const lines: string[] = []
  const cache = {
    load: () => [...lines],
    save: (saved: readonly string[]) => void lines.push(...saved),
  }
  fs.writeFileSync(path, 'old')
  const hashes = new KnownHashes(cache)
  await teach(hashes, path)
  hashes.save()
  const file = localFileOf(fs.lstatSync(path, { bigint: true }))
  return new KnownHashes(cache).vouchesFor(file, 'etag')
}

/** Hashes the file as if its last change were `ageMs` ago. */
function learnAt(ageMs: number, hashes: KnownHashes, path: string, meanwhile = async () => {}) {
  const { now } = Date
  const { ctimeMs } = fs.lstatSync(path)
  Date.now = () => ctimeMs + ageMs
  const learnt = hashes.learn(path, () => meanwhile().then(() => 'etag'))
  Date.now = now
  return learnt
}

test('a hash is remembered only of a file that was at rest before and while it was read', async () => {
  assert.ok(await isRemembered((hashes, path) => learnAt(500, hashes, path)))
  for (const ageMs of [10, -5000])
    assert.not.ok(await isRemembered((hashes, path) => learnAt(ageMs, hashes, path)))
  const write = (path: string) => sleep(20).then(() => fs.writeFileSync(path, 'new'))
  assert.not.ok(await isRemembered((hashes, path) => learnAt(500, hashes, path, () => write(path))))
})

test('a later write that keeps the size and restores the date is noticed', async () => {
  const isTrusted = (isRewritten: boolean) =>
    isRemembered(async (hashes, path) => {
      fs.utimesSync(path, 1e9, 1e9)
      await learnAt(500, hashes, path)
      if (!isRewritten) return
      await sleep(20)
      fs.writeFileSync(path, 'new')
      fs.utimesSync(path, 1e9, 1e9)
    })
  assert.equal([await isTrusted(false), await isTrusted(true)], [true, false])
})

test('a download is remembered only if its date would show a further write', async () => {
  const note = (isDated: boolean, isRewritten: boolean) =>
    isRemembered((hashes, path) => {
      if (isDated) fs.utimesSync(path, 1e9, 1e9)
      else fs.utimesSync(path, new Date(), new Date())
      const own = fs.lstatSync(path, { bigint: true })
      if (isRewritten) fs.utimesSync(path, 2e9, 2e9)
      hashes.noteWritten(path, own, 'etag')
    })
  assert.equal(
    [await note(true, false), await note(false, false), await note(true, true)],
    [true, false, false],
  )
})

const onLinux = process.platform === 'linux' ? test : test.skip
onLinux('nothing is remembered on FAT, NFS or FUSE', async () => {
  const { statfsSync } = fs
  try {
    for (const type of [0x4d44, 0x6969, 0x65735546]) {
      Object.assign(fs, { statfsSync: () => ({ type }) })
      syncBuiltinESMExports()
      assert.not.ok(await isRemembered((hashes, path) => learnAt(500, hashes, path)))
    }
  } finally {
    Object.assign(fs, { statfsSync })
    syncBuiltinESMExports()
  }
})

test('a damaged cache is empty, and one that cannot be written fails nothing', () => {
  const XDG_CACHE_HOME = fresh()
  const cache = new CacheFile({ XDG_CACHE_HOME }, fresh(), 'box/')
  const place = join(XDG_CACHE_HOME, 'raft-p2p/hashes')
  assert.equal(cache.load(), [])
  cache.save(['a', 'b'])
  assert.equal(cache.load(), ['a', 'b'])
  const path = join(place, `${fs.readdirSync(place)[0]}`)
  const whole = fs.readFileSync(path)
  for (let at = 0; at < whole.length; at++)
    for (const bytes of [whole.subarray(0, at), whole.map((one, n) => one ^ Number(n === at))]) {
      fs.writeFileSync(path, bytes)
      assert.equal(cache.load(), [])
    }
  fs.rmSync(path)
  fs.mkdirSync(path)
  cache.save(['a'])
  assert.equal(cache.load(), [])
})

test('the cache avoids the copied folder, also behind a link, and a place that others can write', () => {
  const folder = fresh()
  const link = join(fresh(), 'link')
  const open = fresh()
  fs.symlinkSync(folder, link)
  fs.mkdirSync(join(open, 'raft-p2p/hashes'), { recursive: true })
  fs.chmodSync(join(open, 'raft-p2p/hashes'), 0o777)
  for (const XDG_CACHE_HOME of [join(link, 'cache'), open])
    new CacheFile({ XDG_CACHE_HOME }, folder, 'box/').save(['a'])
  assert.equal(
    [folder, join(open, 'raft-p2p/hashes')].map((one) => fs.readdirSync(one)),
    [[], []],
  )
})

test("another process's sweep spares a draft that has just got its old date", () => {
  const folder = fresh()
  const draft = new AtomicFile(join(folder, 'photo'))
  fs.futimesSync(draft.fd, new Date(), 1e9)
  new AtomicFile(join(folder, 'other')).discard()
  draft.commit()
})

test('dates have the text of rclone', () => {
  assert.equal(
    [0n, 10n ** 10n, 1_000_000_001n, -1_500_000_000n].map(
      (mtimeNs) => metadataOf({ mtimeNs, mode: 0n }).mtime,
    ),
    ['0', '10', '1.000000001', '-1.5'],
  )
})

async function listed(keys: readonly string[], names: readonly string[], pageSize: number) {
  const sorted = keys.map((key) => Buffer.from(`p/${key}`)).sort(Buffer.compare)
  let pages = 0
  const found = await counterpartsOf('p/', names, async (after) => {
    assert.ok(isObjectKey(after))
    pages++
    const bytes = Buffer.from(after)
    const rest = sorted.filter((key) => Buffer.compare(key, bytes) > 0)
    const files = rest
      .slice(0, pageSize)
      .map((key) => ({ key: `${key}`, size: 0, etag: '', modifiedMs: 0 }))
    return { files, prefixes: [], next: rest.length > pageSize ? `${files.at(-1)?.key}` : null }
  })
  return { found, pages }
}

test('a one-file folder reads as many pages of a large bucket as of a small one', async () => {
  for (const count of [1800, 18_000]) {
    const keys = Array.from({ length: count }, (_, n) => `photo${n}`)
    for (const name of ['photo999', 'zebra', `photo9${NFC}`, 'q'.repeat(1022)])
      assert.ok((await listed(keys, [name], 100)).pages <= 3, name)
  }
})

const part = fc.constantFrom('a', 'a.', 'b', NFC, NFD, `a${NFC}`, `a${NFD}`, '\ue000', '\u{1f600}')
const paths = fc.uniqueArray(
  fc.array(part, { minLength: 1, maxLength: 3 }).map((all) => all.join('/')),
  { maxLength: 40, size: 'max' },
)

test('the skipping listing misses no look-alike, and never takes more pages than a whole one', () =>
  fc.assert(
    fc.property(paths, paths, async (keys, names) => {
      const { found, pages } = await listed(keys, names, 2)
      const wanted = new Set(names.map((one) => one.normalize()))
      assert.equal(
        keys.filter((key) => wanted.has(key.normalize()) && !found.has(key)),
        [],
      )
      assert.ok(pages <= Math.ceil(keys.length / 2) + 1)
    }),
  ))

test('no two sources share a destination, and an exact name wins', () =>
  fc.assert(
    fc.property(paths, paths, (sources, existing) => {
      const match = matchNames(sources, spellingsAmong(existing))
      assert.is(new Set(sources.map(match)).size, sources.length)
      for (const name of sources) {
        assert.is(match(name).normalize(), name.normalize())
        if (existing.includes(name)) assert.is(match(name), name)
      }
    }),
  ))

test('a name that is composed as ASCII does not take the file of that ASCII name', () => {
  const root = fresh()
  // The second name has the Kelvin sign.
  const sources = ['5K', '5\u212a']
  fs.writeFileSync(join(root, '5K'), '')
  assert.equal(sources.map(matchNames(sources, spellingsOnDisk(root))), sources)
})

test('patterns match as in .gitignore, in either Unicode form, and slips are refused', () => {
  const excludes = exclusionOf(
    {
      flags: { exclude: ['*.tmp', '!keep.tmp', '#recycle', `/${NFD}/`, 'a (1)'] },
    },
    top,
  )
  for (const name of ['x/.y.tmp', '#recycle/x', `${NFC}/x`, `${NFD}/`, 'a (1)', '../x.tmp'])
    assert.ok(excludes(name), name)
  for (const name of ['', 'keep.tmp', 'x.TMP', NFC, `x/${NFC}/y`, '/x', 'a//b'])
    assert.not.ok(excludes(name), name)
  for (const pattern of ['', './cache', '*.{a,b}', 'a\nb', 'a\\'])
    assert.throws(
      () => exclusionOf({ flags: { exclude: [pattern] } }, top),
      /--exclude must be .*, but is/,
    )
})

test('a path into the copied folder excludes what it names', () => {
  const album = fresh()
  for (const name of ['private', 'trip [2020]']) fs.mkdirSync(join(album, name))
  const link = `${album}-link`
  fs.symlinkSync(album, link)
  const names = ['private/', 'trip [2020]/', 'a/private/', 'a.tmp']
  const excluded = (folder: string, ...exclude: string[]) =>
    names.filter(exclusionOf({ flags: { exclude } }, folder))
  for (const folder of [album, `${album}/`, relative('', album), link])
    for (const path of [`${album}/private`, `${album}/private/`, relative('', `${album}/private`)])
      assert.equal(excluded(folder, path), ['private/'], `${folder} ${path}`)
  assert.equal(excluded(album, `${album}/trip [2020]`), ['trip [2020]/'])
  assert.equal(excluded(album, `${album}/*.tmp`, `${link}/pri*`), ['private/', 'a.tmp'])
  fs.symlinkSync(join(album, 'private'), `${album}-shortcut`)
  for (const path of [`${link}/private`, `${album}-shortcut`])
    assert.equal(excluded(album, path), ['private/'], path)
  names.push('\u00e9 [1]/')
  assert.equal(excluded(album, `${album}/e\u0301 [1]`), ['\u00e9 [1]/'])
  assert.equal(excluded(album, 'private', `!${album}/private`), ['a/private/'])
  assert.equal(excluded(album, `${album}-other/private`), [])
})

test.run()
