/** The noisy neighbour's puts of large values, through each API. */
import { Agent, request } from 'node:http'
import { connect } from '../../client/node.ts'
import type { GrpcClient } from '../../test/support/grpc.ts'
import { TOPIC } from '../../test/support/process/harness.ts'

const WRITERS = 32
const VALUE = Buffer.alloc(100_000, 'v')

async function putAll(putsEach: number, put: (key: string) => Promise<unknown>): Promise<string> {
  const writers = Array.from({ length: WRITERS }, async (_, writer) => {
    for (let done = 0; done < putsEach; done++) await put(`written/${writer}`)
  })
  await Promise.all(writers)
  return `${WRITERS * putsEach} puts`
}

export function putByGrpc(client: GrpcClient, putsEach: number): Promise<string> {
  return putAll(putsEach, (key) => client.ask('KV/Put', { key: Buffer.from(key), value: VALUE }))
}

export async function putByLibrary(url: string, putsEach: number): Promise<string> {
  const client = await connect(url, { topic: TOPIC })
  return putAll(putsEach, (key) => client.put(key, VALUE)).finally(() => client.close())
}

/** Each writer has a connection of its own. */
export function putByHttp(url: string, putsEach: number): Promise<string> {
  const agent = new Agent({ keepAlive: true })
  const put = (key: string): Promise<unknown> =>
    new Promise((resolve, reject) => {
      request(`${url}/v1/kv/${key}`, { method: 'PUT', agent }, (response) => {
        const { statusCode = 0 } = response.resume()
        if (statusCode < 300) response.on('end', resolve)
        else reject(new Error(`HTTP status ${statusCode}`))
      })
        .on('error', reject)
        .end(VALUE)
    })
  return putAll(putsEach, put).finally(() => agent.destroy())
}
