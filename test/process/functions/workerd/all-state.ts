/**
 * Uses each binding of the stateful app through every node, and checks the result through the next
 * one.
 */
import * as assert from 'uvu/assert'
import type { AppNode } from './app-cluster.ts'

/** Every request may be repeated, because on a busy machine a lease may run out. */
export async function useAllState(apps: readonly AppNode[]): Promise<void> {
  for (const [at, writer] of apps.entries()) {
    const reader = apps[(at + 1) % apps.length] as AppNode
    const name = `from-${at}`
    for (const kind of ['object', 'd1', 'r2']) await writer.until(`${kind}-write/${name}?${kind}`)
    assert.is(await reader.until(`object-read/${name}`), 'object')
    assert.is(await reader.until(`d1-read/${name}`), 'd1')
    assert.equal(await reader.until(`r2-read/${name}`), ['r2', { name }])
    await writer.until(`send/${name}`)
    await reader.until('arrived', (names) => names.includes(name))
    await writer.send(`order/order-${at}`)
    await reader.until(`pay/order-${at}?cash`)
    const { output } = await reader.until(
      `order-status/order-${at}`,
      ({ status }) => status === 'complete',
    )
    assert.is(output[1], 'cash')
  }
}
