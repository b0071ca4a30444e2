/** The V8 flags of `join`: when they are set, and that this version of Node knows and follows them. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { V8Flags } from '../../../cli/node/v8-flags.ts'
import { ROOT } from '../../support/process/harness.ts'

const MIB = 1024 * 1024

function lab(given = '') {
  const set: string[] = []
  return { flags: new V8Flags(given, (flag) => set.push(flag)), set }
}

function setAll(flags: V8Flags): void {
  flags.start()
  flags.collected(16 * MIB)
  flags.collectedFully(0, 20 * MIB)
  flags.collectedFully(100, 20 * MIB)
  flags.adaptCompaction(0)
}

function run(program: string) {
  const module = pathToFileURL(join(ROOT, 'cli/node/v8-flags.ts')).href
  const source = `import { exposeCollector, tuneV8, V8Flags } from '${module}'\n${program}`
  const args = ['--import', 'tsx', '--input-type=module', '--eval', source]
  const env = { ...process.env, NODE_OPTIONS: '' }
  return spawnSync(process.execPath, args, { cwd: ROOT, env, encoding: 'utf8' })
}

test('the young generation stops growing at its bound, and may grow again after it has shrunk', () => {
  const { flags, set } = lab()
  for (const mib of [1, 8, 16, 16, 1]) flags.collected(mib * MIB)
  assert.equal(set, ['--semi-space-growth-factor=1', '--semi-space-growth-factor=2'])
})

test('the heap gets more room only while it is small and full collections are frequent', () => {
  const { flags, set } = lab()
  for (const atMs of [0, 50_000]) flags.collectedFully(atMs, 20 * MIB)
  flags.collectedFully(50_100, 100 * MIB)
  assert.equal(set, [])
  for (const atMs of [50_200, 70_000, 110_000]) flags.collectedFully(atMs, 20 * MIB)
  assert.equal(set, ['--heap-growing-percent=180', '--heap-growing-percent=0'])
})

test('compaction is allowed only while the old generation has much unused space', () => {
  const { flags, set } = lab()
  for (const mib of [40, 3, 15, 16, 100, 0]) flags.adaptCompaction(mib * MIB)
  assert.equal(set, ['--no-compact', '--compact', '--no-compact'])
})

test('what an operator has set stays', () => {
  const all = lab()
  setAll(all.flags)
  assert.ok(all.set.length >= 4)
  for (const flag of all.set) {
    const { flags, set } = lab(flag.replace(/(?<=\w)-/g, '_'))
    setAll(flags)
    assert.equal(
      set,
      all.set.filter((other) => other !== flag),
    )
  }
  const sized = lab('--max-semi-space-size=64')
  sized.flags.collected(64 * MIB)
  assert.equal(sized.set, [])
})

test('this version of V8 knows every flag', () => {
  const { status, stdout, stderr } = run(`const MIB = ${MIB}; (${setAll})(new V8Flags(''))`)
  assert.equal({ status, stdout, stderr }, { status: 0, stdout: '', stderr: '' })
})

test('a buffer that shrinks later invalidates no optimised code', () => {
  const { status, stdout } = run(`
    import { setFlagsFromString } from 'node:v8'
    tuneV8()
    setFlagsFromString('--trace-protector-invalidation')
    new ArrayBuffer(8, { maxByteLength: 8 }).resize(0)
  `)
  assert.is(status, 0)
  assert.not.match(stdout, 'ArrayBufferDetaching')
})

test('objects that survive do not grow the young generation beyond 32 MiB', () => {
  const { stdout, stderr } = run(`
    import { getHeapSpaceStatistics } from 'node:v8'
    tuneV8()
    const kept = []
    let largest = 0
    let used = 0
    for (let turn = 0; turn < 1500; turn++) {
      kept[turn % 500] = Array.from({ length: 3000 }, (_, at) => ({ at }))
      await new Promise(setImmediate)
      const space = getHeapSpaceStatistics().find((one) => one.space_name === 'new_space')
      // V8 13 adds pages to the young generation while it marks the old one, so the size counts only after a collection.
      if (space.space_used_size < used) largest = Math.max(largest, space.space_size)
      used = space.space_used_size
    }
    console.log(String(largest))
  `)
  assert.is(stderr, '')
  const mib = Number(stdout) / MIB
  assert.ok(mib >= 16 && mib <= 33, `${mib} MiB`)
})

test('a heap that becomes sparse is compacted again', () => {
  const { stdout, stderr } = run(`
    import { getHeapSpaceStatistics } from 'node:v8'
    const collect = exposeCollector()
    const mibAfterCollections = async () => {
      for (let count = 0; count < 12; count++) {
        collect()
        await new Promise((resolve) => setTimeout(resolve, 10))
      }
      return getHeapSpaceStatistics().find((one) => one.space_name === 'old_space').space_size / ${MIB}
    }
    tuneV8()
    await mibAfterCollections()
    let kept = Array.from({ length: 200_000 }, () => Array(64).fill(0))
    const full = await mibAfterCollections()
    kept = kept.filter((_, at) => at % 50 === 0)
    console.log(JSON.stringify([full, await mibAfterCollections(), kept.length]))
  `)
  assert.is(stderr, '')
  const [full, sparse] = JSON.parse(stdout)
  assert.ok(full > 100 && sparse < full - 40, `${full} MiB, then ${sparse} MiB`)
})

const namesThreads =
  process.platform === 'linux' && Number.parseInt(process.versions.node, 10) >= 24
if (!namesThreads) console.log("SKIP the priority of V8's threads needs Linux and Node 24")

for (const [own, ofHelpers] of namesThreads
  ? [
      [12, 17],
      [17, 19],
    ]
  : []) {
  test(`at priority ${own}, V8's helper threads get ${ofHelpers}, and no other thread changes`, () => {
    const { stdout, stderr } = run(`
      import { readdirSync, readFileSync } from 'node:fs'
      import { getPriority, setPriority } from 'node:os'
      const threads = readdirSync('/proc/self/task').map(Number)
      for (const id of threads) setPriority(id, ${own})
      tuneV8()
      const isHelper = (id) => readFileSync('/proc/self/task/' + id + '/comm', 'latin1').includes('V8')
      console.log(JSON.stringify([threads.filter(isHelper), threads.filter((id) => !isHelper(id))].map(
        (ids) => [...new Set(ids.map((id) => getPriority(id)))],
      )))
    `)
    assert.is(stderr, '')
    assert.equal(JSON.parse(stdout), [[ofHelpers], [own]])
  })
}

test.run()
