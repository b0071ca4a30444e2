/**
 * The node's own client for the HTTP routes of locks, elections and `once`. Most nodes never need
 * it, so it is loaded lazily.
 */
import type { Delegate } from '../client/coordination/delegate.ts'
import type { LeaseClient } from '../client/coordination/lease-client.ts'
import type { User } from '../node/gateway/requests/users/user-service.ts'

type Closable = LeaseClient & { close(): void }

/**
 * Returns a function that gives each named user its own delegate, created on first use. Callers
 * that are not named users share one.
 */
export function lazyDelegate(
  connect: (user?: User) => Promise<Closable>,
): (user?: User) => Promise<Delegate> {
  const made = new Map<User | undefined, Promise<{ db: Closable; delegate: Delegate }>>()
  const make = async (user: User | undefined) => {
    for (const [other, earlier] of made) {
      if (other?.rank === null && made.delete(other))
        earlier.then(
          ({ db }) => db.close(),
          () => {},
        )
    }
    try {
      const { Delegate } = await import('../client/coordination/delegate.ts')
      const db = await connect(user)
      return { db, delegate: new Delegate(db) }
    } catch (error) {
      made.delete(user)
      throw error
    }
  }
  return async (given) => {
    // The gateway can make a second User object for the same credentials.
    const isSame = (one: User | undefined): boolean =>
      one?.name === given?.name && one?.generation === given?.generation
    const user = made.has(given) ? given : ([...made.keys()].find(isSame) ?? given)
    const found = made.get(user) ?? make(user)
    made.set(user, found)
    return (await found).delegate
  }
}
