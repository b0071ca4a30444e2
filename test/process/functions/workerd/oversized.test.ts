// timeout: 300 s
// long
/** Input that is too large for a binding must not keep the host of all functions busy. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

/** These calls never reach the host. Each has the code or the name of its error. */
const REFUSED = {
  'kv.put(key, bytes(2 ** 22 + 1))': 'too-large',
  'kv.put(key, bytes())': 'too-large',
  'kv.put(key, text())': 'too-large',
  'kv.put(key, "語".repeat(4e6))': 'too-large',
  'kv.put(key, { text: text() })': 'TypeError',
  'kv.put(key, Array(3e6).fill(1))': 'TypeError',
  'kv.put(key, new Float32Array(3e5))': 'TypeError',
  'kv.append(key, bytes())': 'too-large',
  'kv.cas(key, null, bytes())': 'too-large',
  'kv.get(text())': 'too-large',
  'kv.list(text())': 'too-large',
  'kv.watch(text()).next()': 'too-large',
  'kv.txn({ do: Array(12).fill(["put", key, bytes(1e6)]) })': 'too-large',
  'kv.txn({ do: Array(2e5).fill(["delete", key]) })': 'too-large',
  'kv.putMany([{ key, value: bytes() }])': 'too-large',
  'lock(text(), () => {})': 'too-large',
  'lock(key, () => { throw new RangeError(text()) })': 'RangeError',
  'once(key, () => bytes())': 'too-large',
}
/** These reach it. Each has a part of its result or its error. */
const PASSED = {
  'kv.put(key, bytes(2 ** 22)).then(() => kv.getBytes(key)).then((one) => one.length)': '4194304',
  'kv.putMany([3e6, 12e6, 3e6, 5e6, 3e6].map((size) => ({ key, value: bytes(size) }))).catch(({ name, results }) => [name, results.map(({ code = "ok" }) => code)])':
    'Error,ok,too-large,ok,too-large,ok',
  'NOTES.put("a", bytes())': '413',
  'NOTES.put("a", new Blob([bytes()]).stream())': '413',
  'NOTES.put("a", "", { metadata: text() })': 'Error',
  'NOTES.get(Array(1e6).fill("a"))': '400',
  'NOTES.get([text()])': '414',
  'QUEUE.send(bytes(), { contentType: "bytes" })': 'Error',
  'QUEUE.sendBatch([{ body: text() }])': 'Error',
}
const LOG = 'console.log("loud" + text())'
const CALLS = [...Object.keys(REFUSED), ...Object.keys(PASSED), LOG]
const APP = `const key = 'apps/large/a'
const bytes = (size = 12e6) => new Uint8Array(size)
const text = () => key + 'x'.repeat(12e6)
export default { async fetch(request, { kv, lock, once, NOTES, QUEUE }) {
  const call = [${CALLS.map((call) => `async () => ${call}`)}][request.url.split('/').at(-1)]
  return Response.json(String(await call().catch((error) => error.code ?? error)).slice(0, 200))
} }`

let n1: AppNode
test.before(async () => {
  ;[n1] = (await startApps([{ ...BUILD, args: ['--max-value', '4MiB'] }])) as [AppNode]
  const consumers = [{ queue: 'jobs' }]
  await n1.raft(
    'deploy',
    projectOf('sink', 'export default { queue() {} }', { queues: { consumers } }),
  )
  const config = {
    kv_namespaces: [{ binding: 'NOTES', id: 'notes' }],
    queues: { producers: [{ binding: 'QUEUE', queue: 'jobs' }] },
  }
  await n1.raft('deploy', projectOf('large', APP, config))
})
test.after(cleanUp)

/** Returns the outcome, and how many bytes the host has read. It prints the host's CPU time. */
async function outcomeOf(call: string): Promise<[string, number]> {
  const first = (file: string): number =>
    Number(/\d+/.exec(readFileSync(`/proc/${n1.hostPid}/${file}`, 'utf8')))
  const bytes = first('io')
  const cpuNs = first('schedstat')
  const outcome = await n1.ask(`${CALLS.indexOf(call)}`, 'large')
  console.log(
    `${Math.round((first('schedstat') - cpuNs) / 1e6)} ms: ${call.slice(0, 50)}: ${outcome}`,
  )
  return [outcome, first('io') - bytes]
}

for (const [call, expected] of Object.entries({ ...REFUSED, ...PASSED })) {
  test(call, async () => {
    const [outcome, bytes] = await outcomeOf(call)
    assert.match(outcome, expected)
    if (call in REFUSED) assert.ok(bytes < 1e6, `the host has read ${bytes} bytes`)
  })
}

test('a huge line is cut on both engines', async () => {
  await n1.raft('deploy', projectOf('simple', APP), '--engine', 'built-in')
  for (const name of ['large', 'simple']) {
    await n1.ask(`${CALLS.indexOf(LOG)}`, name)
    await eventually('the line', () =>
      n1.log.includes(`${name}: [cut: a message may have 256 KiB] loud`),
    )
  }
})

test.run()
