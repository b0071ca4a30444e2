/** Programs that embed a node, each a process of its own, whose event loop can be kept busy. */
import { pathToFileURL } from 'node:url'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import { eventually, Running, statusOf, temporaryDirectory } from './harness.ts'

export interface Embedded {
  /** http:// */
  readonly url: string
  readonly data: string
  readonly running: Running
  /** From now on the program takes this long in each turn of the event loop. */
  slowDown(turnMs: number): void
}

/** It waits instead of computing, so that it takes no CPU time from the other processes. */
const PROGRAM = `
  const { createNode } = await import(process.argv[1])
  const node = await createNode(JSON.parse(process.argv[2]))
  node.stopped.then(({ code }) => process.exit(code))
  process.stdin.once('data', (text) => {
    const work = () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(String(text)))
      setImmediate(work)
    }
    work()
  })
  console.log(node.url)`

/**
 * Resolves when all three are ready, the leader first. `library`: the built file that exports
 * `createNode`.
 */
export async function startEmbedded(library: string): Promise<[Embedded, Embedded, Embedded]> {
  const topic = randomTopic()
  const nodes: Embedded[] = []
  while (nodes.length < 3) {
    const data = temporaryDirectory()
    const peers = nodes.map(({ url }) => url.replace('http', 'ws'))
    const alone = { dht: 'off', lan: false, local: false, listen: '127.0.0.1:0' }
    const options = JSON.stringify({ topic, data, peers, access: 'open', ...alone })
    const program = ['--input-type=module', '-e', PROGRAM, pathToFileURL(library).href, options]
    const running = new Running({ command: [process.execPath, ...program], stdin: true })
    await eventually(
      () => running.tail(),
      () => running.stdout.endsWith('\n'),
    )
    const url = running.stdout.trim().replace('ws', 'http')
    nodes.push({ url, data, running, slowDown: (turnMs) => running.write(`${turnMs}`) })
  }
  const leader = await eventually('a leader that all follow', async () => {
    const all = await Promise.all(nodes.map(({ url }) => statusOf(url)))
    const at = all.findIndex(({ role }) => role === 'leader')
    return at >= 0 && all.every(({ appliedIndex }) => appliedIndex >= 3) && at
  })
  return [...nodes.splice(leader, 1), ...nodes] as [Embedded, Embedded, Embedded]
}
