/** Calls of a client library of any version, with the results that all versions give. */
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/node.ts'
import { http, type NodeProcess } from '../../support/process/harness.ts'

/** Each part of the library once, on keys that begin with `at`. */
export async function useEverything(db: Client, at: string): Promise<void> {
  const { revision } = await db.put(`${at}/a`, 'one')
  await db.append(`${at}/a`, ' two')
  const { lease } = await db.grantLease(60_000)
  await db.keepLease(lease)
  const { succeeded, results } = await db.txn({
    if: [[`${at}/a`, 'value', '=', 'one two']],
    do: [
      ['increment', `${at}/n`, 7],
      ['put', `${at}/leased`, '', { lease }],
      ['deleteRange', { prefix: `${at}/a` }],
    ],
  })
  assert.equal([succeeded, (results[0] as { value: number }).value], [true, 7])
  await db.revokeLease(lease)
  const seen: string[] = []
  for await (const event of db.watch(`${at}/`, { from: revision })) {
    if (seen.push(event.type) === 6) break
  }
  assert.equal(seen.sort(), ['delete', 'delete', 'put', 'put', 'put', 'put'])
  const { items } = await db.list(`${at}/`)
  assert.equal(
    items.map(({ key, value }) => [key, value]),
    [[`${at}/n`, '7']],
  )
  assert.is(await db.lock(at, () => db.once(at, () => 'first')), 'first')
  assert.is(await db.once(at, () => 'second'), 'first')
}

/**
 * What feature level 2 brings, besides the claims of `useEverything`: keys that expire, and etcd's
 * requests.
 */
export async function useLevel2(db: Client, node: NodeProcess, at: string): Promise<void> {
  await db.put(`${at}/expires`, '', { ttlMs: 3_600_000 })
  assert.ok(((await db.ttl(`${at}/expires`)) ?? 0) > 3_000_000)
  const body = JSON.stringify({ key: btoa(`${at}/etcd`), value: btoa('by etcd') })
  const { status, text } = await http(await node.url(), '/v3/kv/put', { method: 'POST', body })
  assert.is(status, 200, text)
  assert.is(await db.get(`${at}/etcd`), 'by etcd')
}
