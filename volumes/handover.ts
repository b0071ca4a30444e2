/**
 * Takes a volume from its primary. While the key `next` exists, only the one that it names may
 * become the primary, and any other stops its program as at a Ctrl-C. The key has the lease of the
 * command that asks, so the volume goes on if that command dies.
 */
import { randomBytes } from 'node:crypto'
import { CommandError } from '../base/command-error.ts'
import { SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import { HostLease } from '../hosting/lease.ts'
import type { VolumeStore } from './store.ts'
import { Term } from './term.ts'

const TTL_MS = 10_000
const POLL_MS = 100
/** A program that cannot start at all has used up its attempts after this time. */
const SETTLE_MS = 2500
/** Beyond the program's time to stop, the primary has this long to store the rest. */
const WAIT_MS_MAX = 60_000

/** Returns whether that `run` has become the primary, and its program has not failed at once. */
export async function moveTo(store: VolumeStore, runner: string): Promise<boolean> {
  const leads = async (): Promise<boolean> =>
    (await store.primary(store.client.closed))?.runner === runner
  await asNext(store, runner, (signal) =>
    polled(store, signal, async () => (await leads()) || null),
  )
  await SYSTEM_CLOCK.wait(SETTLE_MS)
  return leads()
}

/** Runs `work` as the volume's primary, while the program runs nowhere. */
export function holding<T>(
  store: VolumeStore,
  say: (line: string) => void,
  work: (term: Term) => Promise<T>,
): Promise<T> {
  const id = randomBytes(8).toString('hex')
  return asNext(store, id, async (signal) => {
    const parts = { store, say, ttlMs: TTL_MS, candidate: { id, isCommand: true } }
    const term = await polled(store, signal, () => Term.begin(parts))
    return work(term).finally(() => term.lease.release())
  })
}

/** Resolves when the key has another value than `unless`, or the signal has aborted. */
export async function untilPut(
  { client }: VolumeStore,
  key: string,
  signal: AbortSignal,
  unless?: string,
): Promise<void> {
  for (; !signal.aborted; await SYSTEM_CLOCK.wait(10 * POLL_MS, signal)) {
    try {
      for await (const event of client.watch({ key }, { initial: true, signal }))
        if (event.type === 'put' && `${Buffer.from(event.value)}` !== unless) return
    } catch {
      // The watch begins again.
    }
  }
}

async function asNext<T>(
  { client, keys, name }: VolumeStore,
  id: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const lease = await HostLease.grant({ client: () => client, ttlMs: TTL_MS, clock: SYSTEM_CLOCK })
  try {
    const { succeeded } = await client.txn({
      if: [[keys.next, 'absent']],
      do: [['put', keys.next, id, { lease: lease.id }]],
    })
    if (succeeded) return await work(lease.ended)
    throw new CommandError(
      'locked',
      `another command is moving, restoring or removing the volume ${name}`,
      'Try again when it has ended',
    )
  } finally {
    await lease.release()
  }
}

async function polled<T>(
  store: VolumeStore,
  signal: AbortSignal,
  attempt: () => Promise<T | null>,
): Promise<T> {
  const ageMs = SYSTEM_CLOCK.measure()
  const { stopMs = 0 } = (await store.primary(store.client.closed)) ?? {}
  for (; ageMs() < stopMs + WAIT_MS_MAX && !signal.aborted; await SYSTEM_CLOCK.wait(POLL_MS)) {
    const result = await attempt()
    if (result !== null) return result
  }
  throw new CommandError(
    'timeout',
    `the volume ${store.name} was not handed over in time`,
    'Its data is unchanged, and any of its machines may now run the program',
  )
}
