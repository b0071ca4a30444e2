// long
/** The programs in examples/ do what their first lines say, with a real node. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  eventually,
  ROOT,
  Running,
  raft,
  startCluster,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const test = suite('examples')
test.after(cleanUp)

const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
let url = ''

test.before(async () => {
  const [node] = startCluster(1, { args: ['--expect', '1'], env })
  if (node === undefined) throw new Error('no node')
  await agreed([node])
  url = await node.url()
})

const tested: string[] = []

function example(name: string, run: () => Promise<void>): void {
  tested.push(name)
  test(name, run)
}

function start(name: string): Running {
  const folder = join(ROOT, 'examples', name)
  const command = name.endsWith('.js') ? [folder] : ['--import', 'tsx', join(folder, 'main.ts')]
  return new Running({
    command: [process.execPath, ...command],
    cwd: ROOT,
    env: { ...env, RAFT_P2P_CONNECT: url, TSX_TSCONFIG_PATH: join(folder, 'tsconfig.json') },
  })
}

async function outputOf(running: Running): Promise<string> {
  assert.is((await running.ended()).code, 0, running.tail())
  return running.stdout
}

/** Nest passes a signal on to its own process at the end, as systems want it. */
async function ended(running: Running): Promise<void> {
  const { code, signal } = await running.ended()
  assert.ok(code === 0 || signal === 'SIGINT', running.tail())
}

example('lock.js', async () => {
  const copies = [start('lock.js'), start('lock.js')]
  for (const copy of copies)
    assert.match(await outputOf(copy), /^inside, with token \d+\noutside\n$/)
})

example('upload.js', async () => {
  await raft(['bucket', 'create', 'photos', '--connect', url])
  assert.is(await outputOf(start('upload.js')), 'code/upload.js\nStores\nnull\n')
})

example('fencing.js', async () => {
  const output = await outputOf(start('fencing.js'))
  assert.match(output, /^new holder, written: 90\nold holder, refused: token \d+ is older/)
  assert.match(output, /in time: true\ntoo late: false\n$/)
})

example('election.js', async () => {
  const first = start('election.js')
  await eventually(
    () => first.tail(),
    () => first.stdout.includes('this process leads'),
  )
  const second = start('election.js')
  await eventually(
    () => second.tail(),
    () => second.stdout.includes(`leader: process ${first.pid}`),
  )
  first.signal('SIGINT')
  await outputOf(first)
  await eventually(
    () => second.tail(),
    () => second.stdout.includes('this process leads'),
  )
  second.signal('SIGINT')
  await outputOf(second)
})

example('once.js', async () => {
  const copies = [start('once.js'), start('once.js'), start('once.js')]
  const outputs = await Promise.all(copies.map(outputOf))
  assert.is(outputs.join('').match(/sending the invoice/g)?.length, 1)
  assert.is(new Set(outputs.map((output) => /sent by process (\d+)/.exec(output)?.[1])).size, 1)
})

for (const name of ['schedule.js', 'croner.js', 'node-cron.js', 'nestjs']) {
  example(name, async () => {
    const copies = [start(name), start(name)]
    const ticks = () => copies.flatMap(({ stdout }) => stdout.match(/tick .*/g) ?? [])
    const output = () => copies.map((copy) => copy.tail()).join('\n')
    await eventually(output, () => ticks().length >= 3)
    for (const copy of copies) copy.signal('SIGINT')
    for (const copy of copies) await ended(copy)
    assert.is(new Set(ticks()).size, ticks().length)
  })
}

example('watch.js', async () => {
  const put = (value: string) => raft(['put', 'settings/colour', value, '--connect', url])
  await put('red')
  const watcher = start('watch.js')
  const shows = (text: string) =>
    eventually(
      () => watcher.tail(),
      () => watcher.stdout.endsWith(text),
    )
  await shows("{ 'settings/colour': 'red' }\n")
  await put('blue')
  await shows("{ 'settings/colour': 'blue' }\n")
  watcher.signal('SIGINT')
  await outputOf(watcher)
})

example('transaction.js', async () => {
  const outputs = await Promise.all([1, 2, 3].map(() => outputOf(start('transaction.js'))))
  const ends = outputs.map((output) => output.replace(/process \d+/, 'a buyer')).sort()
  assert.equal(ends, ['sold out\n', 'sold to a buyer, 0 left\n', 'sold to a buyer, 1 left\n'])
})

example('counter.js', async () => {
  const outputs = await Promise.all([1, 2].map(() => outputOf(start('counter.js'))))
  const ends = outputs.map((output) => Number(/^from \d+ to (\d+)\n$/.exec(output)?.[1]))
  assert.is(Math.max(...ends), 200)
})

example('lease.js', async () => {
  const first = start('lease.js')
  const second = start('lease.js')
  const both = [first, second].map(({ pid }) => String(pid)).sort()
  const running = () => /running: (.*)\n$/.exec(second.stdout)?.[1]?.split(' ')
  const sees = (pids: readonly string[]) =>
    eventually(
      () => second.tail(),
      () => String(running()?.sort()) === String(pids),
    )
  await sees(both)
  await first.kill()
  await sees([String(second.pid)])
  second.signal('SIGINT')
  await outputOf(second)
})

example('semaphore.js', async () => {
  const outputs = await Promise.all([1, 2, 3, 4].map(() => outputOf(start('semaphore.js'))))
  for (const output of outputs) assert.match(output, /^inside: [12]\n$/)
})

example('keyv.js', async () => {
  const shown = 'Paris: { degrees: 21 }\n'
  assert.is(await outputOf(start('keyv.js')), `asking the weather service\n${shown}`)
  assert.is(await outputOf(start('keyv.js')), shown)
})

example('unstorage.js', async () => {
  assert.is(await outputOf(start('unstorage.js')), "update users:7\n{ name: 'Ada' }\n")
})

example('http.js', async () => {
  assert.equal((await outputOf(start('http.js'))).split('\n'), [
    'read: hello',
    'first change: 200',
    'second change: 412',
    'changes: "value":"hello" "value":"good morning"',
    '',
  ])
})

test('each example has its test', () => {
  // Of files.test.ts, functions.test.ts, machine-exec.test.ts, own-machine.test.ts,
  // start.test.ts and volumes/command.test.ts.
  const others = [
    'README.md',
    'files',
    'hello.js',
    'votes.js',
    'machines',
    'sqlite',
    'visits',
    'guestbook.js',
  ]
  assert.equal([...tested, ...others].sort(), readdirSync(join(ROOT, 'examples')).sort())
})

test.run()
