/** Sends the requests for buckets and files. `client/files/` builds transfers from them. */

import type { StateRequests } from '../protocol/admin/table.ts'
import { ADMIN_TABLE, type FileRequests } from '../protocol/admin/table.ts'
import { decodeMessage, encodeMessage, FILES_OPERATION, type Message } from '../protocol/objects.ts'
import { type CallOptions, SINGLE } from './connection/call.ts'

/** A client, or one of its connections for transfers. */
export interface FileConnection {
  admin(name: string, args: unknown, options: CallOptions): Promise<unknown>
}

type Requests = FileRequests & StateRequests

const STEPS = Object.values(ADMIN_TABLE).flatMap((row) =>
  row.effect === 'step' ? row.filesType : [],
)

/**
 * A transfer needs a client that stays with its node: `followLeader: false`. A request that may
 * have run is never sent twice.
 */
export async function askFiles<Type extends keyof Requests>(
  client: FileConnection,
  type: Type,
  args: Requests[Type][0],
  { body, ...options }: CallOptions & { readonly body?: Uint8Array } = {},
): Promise<Message<Requests[Type][1]>> {
  const answer = await client.admin(FILES_OPERATION, encodeMessage({ ...args, type }, body), {
    ...options,
    ...(STEPS.includes(type) && { [SINGLE]: true }),
  })
  return decodeMessage(answer as Uint8Array) as Message<Requests[Type][1]>
}
