// timeout: 120 s
// long
/**
 * A client that may only read asks for far more than a node can hold, in one small frame, and takes none of it. That the event loop
 * goes on meanwhile, so that the leader keeps leading, is counted in reads a turn: test/unit/node/gateway/gateway-hostile.test.ts.
 */
import { existsSync, readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import WebSocket from 'ws'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { encodeKvQuery, SUBPROTOCOL, writeRequest } from '../../../protocol/protocol.ts'
import {
  agreed,
  cleanUp,
  get,
  leaderOf,
  type NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  startCluster,
} from '../harness.ts'

const READS = 1500
const CLIENTS = 4
/** An idle node takes 80 MB; the answers would be 6 GB. */
const MEMORY_MB_MAX = 500

const reads = suite('large reads')
reads.after(cleanUp)

function floodOf(consistency: 'stale' | 'linearizable'): Uint8Array {
  const query = encodeKvQuery({ type: 'get', key: new TextEncoder().encode('k') })
  const frame = new ByteWriter()
  for (let requestId = 1; requestId <= READS; requestId++) {
    writeRequest(frame, { type: 'query', requestId, timeoutMs: 30_000, consistency, query })
  }
  return frame.finish()
}

/** The most that the process ever had in memory; null where the system does not say. */
function memoryMbMax(node: NodeProcess): number | null {
  const path = `/proc/${node.pid}/status`
  if (!existsSync(path)) return null
  return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(path, 'utf8'))?.[1]) / 1024
}

reads(
  '1,500 reads of a megabyte in one frame do not cost the memory, and others are served',
  async () => {
    const nodes = startCluster(3, { args: QUICK_ELECTIONS })
    await agreed(nodes)
    const leader = await leaderOf(nodes)
    const follower = nodes.find((node) => node !== leader) as NodeProcess
    const url = await leader.url()
    await putUntilAcknowledged(url, 'k', 'v'.repeat(1024 * 1024))
    const sockets: WebSocket[] = []
    for (const node of [leader, follower]) {
      const address = `${(await node.url()).replace('http', 'ws')}/v1/client`
      for (let i = 0; i < CLIENTS; i++) {
        const socket = new WebSocket(address, SUBPROTOCOL)
        await new Promise((resolve, reject) => socket.on('open', resolve).on('error', reject))
        sockets.push(socket)
        socket.pause()
        socket.send(floodOf(i % 2 === 0 ? 'stale' : 'linearizable'))
      }
    }
    for (let i = 0; i < 20; i++) {
      for (const node of [leader, follower]) {
        await putUntilAcknowledged(await node.url(), 'small', `${i}`)
        assert.is(await get(await node.url(), 'small'), `${i}`)
      }
    }
    for (const node of [leader, follower]) {
      const memoryMb = memoryMbMax(node) ?? 0
      assert.ok(memoryMb < MEMORY_MB_MAX, `${memoryMb} MB`)
    }
    for (const socket of sockets) socket.terminate()
  },
)

reads.run()
