// timeout: 400 s
// long
/** Locks and small writes in three homes whose uplinks of 5 Mbit/s are full. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CLI, eventually, TOPIC, temporaryDirectory } from '../../support/process/harness.ts'
import { LAB_PORT, natLabAllowed } from '../../support/process/nat-lab.ts'
import { saturateUplink } from '../../support/process/uplink.ts'
import { repeat, upload } from './household.ts'
import { buildTown, FAST, HOMES, type Home, moveIn, removeTowns } from './three-homes.ts'

const inLab = natLabAllowed() ? test : test.skip
test.after.each(removeTowns)

function keysFile(count: number, valueBytes: number): string {
  const file = join(temporaryDirectory(), 'keys.jsonl')
  const lineOf = (_: unknown, at: number) =>
    `${JSON.stringify({ key: `k${at}`, value: randomBytes(valueBytes / 2).toString('hex') })}\n`
  writeFileSync(file, Array.from({ length: count }, lineOf).join(''))
  return file
}

/** Each home holds a lock during the work. Asserts that none is lost, and that no term begins. */
async function undisturbed(
  homes: readonly [Home, ...Home[]],
  ttl: string,
  work: () => Promise<unknown>,
) {
  const holders = homes.map(({ host, node: { options } }, at) =>
    host.run([
      process.execPath,
      options.cli ?? CLI,
      'lock',
      `l${at}`,
      '--ttl',
      ttl,
      '--data',
      `${options.data}`,
    ]),
  )
  await eventually('the locks', () => holders.every(({ stdout }) => stdout.includes('OK locked')))
  const { term } = await homes[0].node.status()
  const failure = await work().then(() => null, String)
  assert.equal(
    {
      failure,
      lostLocks: holders.filter(({ exit }) => exit !== null).map(({ stderr }) => stderr),
      term: (await homes[0].node.status()).term,
    },
    { failure: null, lostLocks: [], term },
  )
}

inLab('an import ends and costs no lock, through a follower and across the line', async () => {
  const town = await buildTown()
  const homes = await moveIn(town)
  const [first, second, third] = homes
  await town.lines.set(HOMES, { uplinkMbit: 5 })
  await undisturbed(homes, '10s', async () => {
    const writers = homes.map(({ s3 }, at) =>
      repeat(() => s3('PUT', `s${at}`, Buffer.of(at)), 1000),
    )
    await second.run(['import', keysFile(1000, 5000)])
    for (const { failures } of await Promise.all(writers.map((stop) => stop())))
      assert.equal(failures, [], `${failures}`)
    const far = ['--connect', `ws://${first.host.address}:${LAB_PORT}`, '--topic', TOPIC]
    const { cli = CLI } = third.node.options
    const running = third.host.run([process.execPath, cli, 'import', keysFile(4, 1e6), ...far])
    assert.is((await running.ended(120_000)).code, 0, running.stderr)
  })
})

inLab('a small write over HTTP passes the bulk writes of other callers', async () => {
  const town = await buildTown()
  const [, second] = await moveIn(town)
  await town.lines.set(HOMES, { uplinkMbit: 5 })
  // Each half of the bulk data takes over 3 s. The second half has idempotency keys.
  const program = `
    const put = (key, bytes, isKeyed) => fetch('http://127.0.0.1:${LAB_PORT}/v1/kv/' + key, {
      method: 'PUT', body: require('node:crypto').randomBytes(bytes),
      headers: isKeyed ? { 'idempotency-key': key } : {},
    }).then(({ status }) => status)
    const behind = async (isKeyed) => {
      let left = 40
      const bulk = Array.from({ length: left }, (_, at) =>
        put('bulk' + isKeyed + at, 25_000, isKeyed).finally(() => left--))
      await Promise.race(bulk)
      const status = await put('small' + isKeyed, 1, isKeyed)
      const passed = left
      return { passed, statuses: [...new Set([status, ...await Promise.all(bulk)])] }
    }
    behind(false).then(async (plain) => console.log(JSON.stringify([plain, await behind(true)])))`
  const running = second.host.run([process.execPath, '-e', program])
  assert.is((await running.ended(120_000)).code, 0, running.stderr)
  for (const { passed, statuses } of JSON.parse(running.stdout))
    assert.ok(passed >= 8 && statuses.every((one: number) => one < 300), running.stdout)
})

inLab('a large write that was given up is not applied after a later one', async () => {
  const town = await buildTown()
  const [first, second] = await moveIn(town)
  await town.lines.set(HOMES, { uplinkMbit: 5 })
  const start = ({ host }: Home, body: string) =>
    host.run([
      process.execPath,
      '-e',
      `const url = 'http://127.0.0.1:${LAB_PORT}/v1/kv/'
      const put = (key, bytes, signal) =>
        fetch(url + key, { method: 'PUT', body: require('node:crypto').randomBytes(bytes), signal })
          .then(({ ok }) => ok, () => false)
      void (async () => { ${body} })()`,
    ])
  const bulk = start(
    first,
    `const endMs = Date.now() + 8000
    for (let at = 0; at < 30; at++) (async () => { while (Date.now() < endMs) await put('b' + at, 25_000) })()`,
  )
  const writer = start(
    second,
    `await put('w', 1)
    await put('w', 3000)
    await put('k', 900_000, AbortSignal.timeout(2000))
    while (!(await put('k', 1)));
    while (!(await put('last', 3000)));
    console.log((await (await fetch(url + 'k')).arrayBuffer()).byteLength)`,
  )
  await Promise.all([bulk.ended(60_000), writer.ended(120_000)])
  assert.is(writer.stdout, '1\n', writer.stderr)
})

inLab('a write at a stand-by is answered while it falls behind an import', async () => {
  const town = await buildTown()
  const [first, second] = await moveIn(town)
  await first.run(['config', 'set', 'max-voters=1', '--yes'])
  await eventually('one voter', async () => (await first.node.status()).quorum.needed === 1)
  await town.lines.set(HOMES, { uplinkMbit: 5 })
  await first.run(['import', keysFile(1500, 5000)])
  await second.run(['put', 'k', 'v', '--timeout', '5s'])
  const { appliedIndex } = await second.node.status()
  assert.ok(appliedIndex < (await first.node.status()).commitIndex, 'it must still be behind')
})

inLab('over punched links, beside an upload and the traffic of another program', async () => {
  const town = await buildTown('keep')
  const homes = await moveIn(town)
  const [first, second] = homes
  await town.lines.set(HOMES, { uplinkMbit: 5 })
  // A request can take five seconds here, over any link (docs/guide/locks.md).
  await undisturbed(homes, '30s', async () => {
    // The router's buffer fills, because the machine's own limit is far higher.
    const stop = await saturateUplink(first.host, town.server, FAST.uplinkMbit)
    await sleep(8000)
    await Promise.all([
      upload(second.s3, { count: 2 }),
      first.run(['import', keysFile(200, 5000)]),
    ]).finally(stop)
  })
})

test.run()
