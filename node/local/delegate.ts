/** The node's own client for the HTTP routes of locks, elections and `once`. Most nodes never need it, so it is loaded lazily. */
import type { Delegate } from '../../client/coordination/delegate.ts'
import type { LeaseClient } from '../../client/coordination/lease-client.ts'

export function lazyDelegate(connect: () => Promise<LeaseClient>): () => Promise<Delegate> {
  let made: Promise<Delegate> | null = null
  const make = async (): Promise<Delegate> => {
    try {
      const { Delegate } = await import('../../client/coordination/delegate.ts')
      return new Delegate(await connect())
    } catch (error) {
      made = null
      throw error
    }
  }
  return () => {
    made ??= make()
    return made
  }
}
