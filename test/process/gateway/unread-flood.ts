/** Clients that ask a node for 6 GB of answers, and take none of them. */
import { once } from 'node:events'
import WebSocket from 'ws'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { encodeKvQuery, SUBPROTOCOL, writeRequest } from '../../../protocol/protocol.ts'
import { type NodeProcess, putUntilAcknowledged } from '../../support/process/harness.ts'

const READS = 1500
const CLIENTS = 4

function floodOf(consistency: 'stale' | 'linearizable'): Uint8Array {
  const query = encodeKvQuery({ type: 'get', key: new TextEncoder().encode('k') })
  const frame = new ByteWriter()
  for (let requestId = 1; requestId <= READS; requestId++) {
    writeRequest(frame, { type: 'query', requestId, timeoutMs: 30_000, consistency, query })
  }
  return frame.finish()
}

/** Returns the function that ends the clients. */
export async function floodWithReads(node: NodeProcess): Promise<() => void> {
  const url = await node.url()
  await putUntilAcknowledged(url, 'k', 'v'.repeat(1024 * 1024))
  const sockets: WebSocket[] = []
  for (let i = 0; i < CLIENTS; i++) {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/client`, SUBPROTOCOL)
    await once(socket, 'open')
    sockets.push(socket)
    socket.pause()
    socket.send(floodOf(i % 2 === 0 ? 'stale' : 'linearizable'))
  }
  return () => {
    for (const socket of sockets) socket.terminate()
  }
}
