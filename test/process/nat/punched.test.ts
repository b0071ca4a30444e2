// timeout: 600 s
// long
// packed
/** Three homes whose routers keep ports, and laptops in two more homes. Every link is punched. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  get,
  LIBRARY,
  leaderOf,
  type NodeProcess,
  putUntilAcknowledged,
  type RuntimeName,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { formCluster, hasCarriers, Writer } from './homes.ts'
import { shareFile, withS3 } from './shared-file.ts'

const CUT_MS = 60_000
/** Guessing a random port takes 5 s on average. It does not take this long. */
const LUCKLESS = ['--timeout', '150s']

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab
let nodes: NodeProcess[]
let laptop: NatHost
let randomLaptop: NatHost
let topicFile: string

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

const homeOf = (node: NodeProcess) => lab.hosts[nodes.indexOf(node)] as NatHost
const without = (node: NodeProcess) => nodes.filter((one) => one !== node) as [NodeProcess]

async function command(host: NatHost, args: string[], input = '', runtime: RuntimeName = 'node') {
  const cluster = ['--topic-file', topicFile, '--bootstrap', lab.bootstrap]
  const running = host.run([...runtimeCommand(runtime), ...args, ...cluster])
  running.child.stdin?.end(input)
  const { code } = await running.ended(160_000)
  return { code, output: running.stdout + running.stderr }
}

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['keep', 'keep', 'keep', 'keep', 'random'])
  ;[laptop, randomLaptop] = lab.hosts.slice(3) as [NatHost, NatHost]
  topicFile = join(temporaryDirectory(), 'topic')
  writeFileSync(topicFile, TOPIC)
  nodes = (await formCluster(lab.hosts.slice(0, 3), [], withS3)).nodes
})

inLab('three homes form a cluster', async () => {
  for (const node of nodes) await hasCarriers(node, 'punched punched')
})

inLab('a file that is put in one home is read in another', async () => {
  const [writer, reader, third] = nodes as [NodeProcess, NodeProcess, NodeProcess]
  await shareFile(
    { machine: homeOf(writer), node: writer },
    { machine: homeOf(reader), node: reader },
    third,
  )
  await hasCarriers(reader, 'punched punched')
})

inLab('commands on a laptop need no URL, whatever runs at the private address there', async () => {
  // It listens where every member says that it listens.
  const foreign = laptop.start({ topic: 'another cluster', args: ['--expect', '1'] })
  const foreignUrl = await foreign.ready()
  const written = await command(laptop, ['put', 'from', 'laptop', ...LUCKLESS])
  assert.is(written.code, 0, written.output)
  assert.is(await get(await (nodes[0] as NodeProcess).url(), 'from'), 'laptop')
  assert.is(await get(foreignUrl, 'from'), null)

  for (const runtime of ['bun', 'deno'] as const) {
    const { code, output } = await command(laptop, ['get', 'from', ...LUCKLESS], '', runtime)
    assert.equal([code, output.trim()], [0, 'laptop'], runtime)
  }
  await foreign.kill()
})

inLab('the shell works behind a router with random ports', async () => {
  await putUntilAcknowledged(await (nodes[0] as NodeProcess).url(), 'for', 'laptop')
  const { code, output } = await command(randomLaptop, ['repl', ...LUCKLESS], 'GET for\nSTATUS\n')
  assert.is(code, 0, output)
  assert.match(output, /laptop[\s\S]*leader/)
})

/**
 * For each line of stdin it writes that key, and prints the role of its node once that is the
 * leader.
 */
const PROGRAM = `
  import { readFileSync } from 'node:fs'
  import { createInterface } from 'node:readline'
  const [library, file, bootstrap] = process.argv.slice(1)
  const { connect } = await import(library)
  const db = await connect({ topic: readFileSync(file), bootstrap, timeoutMs: 150_000 })
  for await (const key of createInterface({ input: process.stdin })) {
    await db.put(key, 'by program')
    while ((await db.status()).role !== 'leader') await new Promise((go) => setTimeout(go, 200))
    console.log(key)
  }
  db.close()`

inLab('the leader is killed: a program follows the next one, and no write is lost', async () => {
  const args = ['--input-type=module', '-e', PROGRAM, LIBRARY, topicFile, lab.bootstrap]
  const program = laptop.run([process.execPath, ...args])
  const writes = async (key: string) => {
    program.write(`${key}\n`)
    await eventually(
      program.tail.bind(program),
      () => program.stdout.includes(key),
      2 * DEADLINE_MS,
    )
  }
  await writes('before')
  const leader = await leaderOf(nodes)
  const writer = new Writer(without(leader)[0])
  await writer.goesOn()
  await leader.kill()
  await writer.goesOn()
  await writes('after')
  program.child.stdin?.end()
  assert.is((await program.ended()).code, 0, 'it exits by itself')
  leader.restart()
  await agreed(nodes, 2 * DEADLINE_MS)
  await writer.finish(nodes)
  assert.is(await get(await leader.url(), 'after'), 'by program')
})

inLab('two routers get new outside addresses, and their nodes link again', async () => {
  const leader = await leaderOf(nodes)
  const [second, third] = without(leader) as NodeProcess[] as [NodeProcess, NodeProcess]
  const writer = new Writer(third)
  const linksUp = () => leader.running.events.filter(({ event }) => event === 'link.up').length
  const before = linksUp()
  // Neither knows where the other is now.
  homeOf(leader).move()
  homeOf(second).move()
  await eventually('two new links', () => linksUp() >= before + 2, 2 * DEADLINE_MS)
  await writer.goesOn()
  for (const node of nodes) await hasCarriers(node, 'punched punched')
  await writer.finish(nodes)
})

inLab('a line is cut for a minute: the others serve, and the node returns', async () => {
  const leader = await leaderOf(nodes)
  const writer = new Writer(without(leader)[0])
  homeOf(leader).cut()
  const minute = new Promise((resolve) => setTimeout(resolve, CUT_MS))
  await writer.goesOn()
  await writer.finish(without(leader))
  await minute
  homeOf(leader).heal()
  await hasCarriers(leader, 'punched punched')
  await agreed(nodes)
  await writer.finish(nodes)
  assert.is((await leader.stop()).code, 0)
})

test.run()
