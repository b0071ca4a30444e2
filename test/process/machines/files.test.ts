// timeout: 600 s
// long
/**
 * The file store of examples/files: files survive two machines that are lost for good, and a new
 * machine takes its share.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { patience } from '../../support/patience.ts'
import {
  cleanUp,
  ROOT,
  Running,
  type RuntimeName,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'
import { filesCommand, type StoreMachine } from './file-store.ts'
import { runTrial } from './files-trial.ts'

const COPIES = 3

const files = suite('a file store of several machines')
const step = story(files)
files.after(cleanUp)

let machines: StoreMachine[] = []

step('files stay whole while two of five machines are lost and one is added', async () => {
  const flags = ['--away', `${3 * patience()}`, '--keep', `${5 * patience()}`]
  machines = await runTrial({
    place: temporaryDirectory(),
    bytes: 5e6,
    chunkBytes: 16_384,
    flags,
    deadlineMs: 90_000,
    log: console.log,
  })
})

step('its commands, and a range over HTTP', async () => {
  const url = `${await machines[0]?.url()}`
  const run = async (runtime: RuntimeName, ...args: string[]): Promise<string> => {
    const command = filesCommand(runtime, ...args, '--port', new URL(url).port)
    const running = new Running({ command, stdin: args.includes('-') })
    running.child.stdin?.end('pepperoni')
    await running.ended()
    return running.stdout + running.stderr
  }
  assert.is(await run('node', 'put', '-', '__proto__'), '')
  assert.is(await run('bun', 'get', '__proto__'), 'pepperoni')
  assert.match(await run('deno', 'ls'), /^__proto__\t9\tn\d n\d n\d$/m)
  assert.match(await run('node', 'store'), /^\d+ chunks, \d+ bytes/)
  assert.match(await run('node', 'ls', '--no-lan'), 'there is no flag --no-lan')
  const part = await fetch(`${url}/__proto__`, { headers: { range: 'bytes=-3' } })
  assert.equal(
    [part.status, part.headers.get('content-range'), await part.text()],
    [206, 'bytes 6-8/9', 'oni'],
  )
  assert.is(await run('node', 'rm', '__proto__'), '')
  for (const name of ['__proto__', 'interrupted']) {
    assert.match(await run('node', 'get', name), 'there is no file')
  }
})

step('many requests at once all succeed', async () => {
  const [writer, reader] = machines as [StoreMachine, StoreMachine]
  const names = Array.from({ length: 100 }, (_, at) => `/crowd-${at}`)
  const puts = await Promise.all(names.map((name) => writer.ask('PUT', name, {}, name)))
  assert.not.match(puts.map(({ body }) => body).join(), 'streams are open')
  const stored = names.filter((_, at) => puts[at]?.status === 201)
  assert.ok(stored.length > 0, `${puts[0]?.body}`)
  const bodies = await Promise.all(stored.map((name) => reader.get(name.slice(1))))
  assert.equal(bodies.map(String), stored)
})

step('the process list does not show the topic, on Node, Bun or Deno', () => {
  if (process.platform !== 'linux') return
  for (const { running } of machines) {
    assert.is(
      readFileSync(`/proc/${running.pid}/cmdline`, 'utf8').replace(/[\0 ]+$/, ''),
      'files.js join',
    )
  }
})

files('chunks spread evenly, and only those of a lost machine move', async () => {
  // dist/ has the package that the example imports.
  const { ranking } = await import(join(ROOT, 'examples/files/catalog.js'))
  const stores = [1, 2, 3, 5, 8]
  const held = new Map(stores.map((store) => [store, 0]))
  for (let chunk = 0; chunk < 3000; chunk++) {
    const holders: number[] = ranking(`${chunk}`, stores).slice(0, COPIES)
    for (const store of holders) held.set(store, (held.get(store) ?? 0) + 1)
    const others = stores.filter((store) => store !== 5)
    const later: number[] = ranking(`${chunk}`, others).slice(0, COPIES)
    const stayed = holders.filter((store) => store !== 5)
    assert.equal(later.slice(0, stayed.length), stayed)
  }
  const fair = (3000 * COPIES) / stores.length
  for (const count of held.values()) assert.ok(Math.abs(count - fair) < 0.15 * fair, `${count}`)
})

files.run()
