/** `--stale` of the commands for files. It holds for each read on the command's connections. */
import type { Client } from '../../client/client.ts'
import { durationText } from '../../diagnosis/finding.ts'
import type { Staleness } from '../../protocol/objects.ts'
import { type Invocation, switchFlag, warn } from '../command.ts'

/** A member that follows a leader lags by less than this, which is not worth a warning. */
const CURRENT_MS = 2000

const staleClients = new WeakMap<Client, Invocation>()
const warned = new WeakSet<Invocation>()

/** Returns the client, whose reads are stale from now on if the command has `--stale`. */
export function obeyingStale(invocation: Invocation, client: Client): Client {
  if (switchFlag(invocation, 'stale')) staleClients.set(client, invocation)
  return client
}

/** Sends a request with the fields that its client's reads need. It warns once of an old answer. */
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
