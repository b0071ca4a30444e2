/** Connects to the cluster for the file and bucket commands, and sends their requests. */

import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { listPages } from '../../client/files/requests.ts'
import type { Target } from '../../client/locate/find-cluster.ts'
import type { ClientRole } from '../../client/node.ts'
import type { ArgumentsOf, FileRequests, ResultOf } from '../../protocol/admin/table.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import type { Invocation } from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import type { View } from '../output/types.ts'
import type { ObjectPath } from './paths.ts'
import { obeyingStale, withStaleReads } from './stale.ts'

/** A transfer is tied to its connection, so the client does not follow the leader. */
export function withFiles<T>(
  invocation: Invocation,
  role: ClientRole,
  work: (client: Client, view: View, target: Target) => Promise<T>,
  prefersAdmin = false,
): Promise<T> {
  return withClient(
    invocation,
    role,
    (client, view, target) => work(obeyingStale(invocation, client), view, target),
    { followLeader: false, operator: role === 'admin', prefersAdmin },
  )
}

/** Sends a read request, which is a stale read if the command has `--stale`. */
export function ask<Name extends 'buckets.list' | 'files.list' | 'files.where' | 'files.open'>(
  client: Client,
  name: Name,
  args: ArgumentsOf<Name>,
): Promise<ResultOf<Name>> {
  return withStaleReads(client, (reading) => callAdmin(client, name, { ...args, ...reading }))
}

export async function filesAt(client: Client, { bucket, key }: ObjectPath): Promise<FileInfo[]> {
  const all = [] as FileInfo[]
  const query = { bucket, prefix: key, withMetadata: true }
  for await (const { files } of listPages((page) => ask(client, 'files.list', page), query))
    all.push(...files)
  return all
}

/**
 * Yields the pages of the objects whose keys begin with the path's key. With the delimiter '/', the
 * keys in a subfolder are listed as one prefix. With '', all keys are listed.
 */
export function pagesOf(
  client: Client,
  { bucket, key: prefix }: ObjectPath,
  delimiter: string,
  listsVersions = false,
): AsyncGenerator<FileRequests['list'][1]> {
  const query = { bucket, prefix, delimiter, listsVersions }
  return listPages((page) => ask(client, 'files.list', page), query)
}
