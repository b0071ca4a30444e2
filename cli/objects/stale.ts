/**
 * Implements `--stale` for the file commands. It applies to every read on a command's connections.
 */
import type { Client } from '../../client/client.ts'
import { durationText } from '../../diagnosis/finding.ts'
import type { Staleness } from '../../protocol/objects.ts'
import { type Invocation, switchFlag, warn } from '../command.ts'

/** A follower normally lags by less than this, so a fresher answer gets no warning. */
const CURRENT_MS = 2000

const staleClients = new WeakMap<Client, Invocation>()
const warned = new WeakSet<Invocation>()

/** Returns the client, whose reads are stale from now on if the command has `--stale`. */
export function obeyingStale(invocation: Invocation, client: Client): Client {
  if (switchFlag(invocation, 'stale')) staleClients.set(client, invocation)
  return client
}

/**
 * Sends a read, with stale consistency if the client was registered for it. If the answer is out of
 * date, it warns once per command.
 */
export async function withStaleReads<Answer>(
  client: Client,
  send: (reading: object) => Promise<Answer>,
): Promise<Answer> {
  const invocation = staleClients.get(client)
  if (invocation === undefined) return send({})
  const answer = await send({ consistency: 'stale' })
  const { ageMs = 0 } = (answer as { readonly stale?: Staleness }).stale ?? {}
  if (warned.has(invocation) || (ageMs !== null && ageMs < CURRENT_MS)) return answer
  warned.add(invocation)
  const changes =
    ageMs === null ? 'recent changes' : `the changes of the last ${durationText(ageMs)}`
  warn(invocation.io, `this member is not up to date, so ${changes} may be missing`)
  return answer
}
