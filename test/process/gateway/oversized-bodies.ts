/** HTTP bodies that would cost a node much memory and CPU time to parse or inflate. */
import { gzipSync } from 'node:zlib'
import * as assert from 'uvu/assert'
import { http } from '../../support/gateway-lab.ts'

const MIB = 1024 * 1024
const ROUNDS = 10
export const NESTED = '['.repeat(MIB - 8) + ']'.repeat(MIB - 8)

/** Throws unless the node refuses each body as not applied, and names the limit. */
export async function sendOversizedBodies(port: number, authorization: string): Promise<void> {
  const steps = JSON.stringify({ else: Array(70_000).fill({ op: 'get', key: 'a' }) })
  const bomb = Buffer.concat(Array(900).fill(gzipSync(Buffer.alloc(MIB))))
  const requests: readonly (readonly [string, string | Uint8Array, RegExp])[] = [
    ['/v1/txn', NESTED, /64 levels/],
    ['/v1/leases/grant', `${'{"a":'.repeat(300_000)}1${'}'.repeat(300_000)}`, /64 levels/],
    ['/v1/token', `{"role":${'['.repeat(64)}${']'.repeat(64)}}`, /64 levels/],
    ['/v1/txn', `{"else":[${'{},'.repeat(690_000)}{}]}`, /50000 values/],
    ['/v1/txn', steps, /128/],
    ['/v1/txn', bomb, /3145728/],
  ]
  for (const [path, body, limit] of requests) {
    const headers = { authorization, ...(body === bomb && { 'content-encoding': 'gzip' }) }
    for (let round = 0; round < ROUNDS; round++) {
      const { status, json } = await http({ port }, path, { method: 'POST', headers, body })
      assert.equal([status, json.maybeApplied], [413, false], `${path}: ${json.detail}`)
      assert.match(json.detail, limit)
    }
  }
}
