/** Connects for the commands of this folder, and sends their requests. */

import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { askRepeatedly, listPages, withoutDoubt } from '../../client/files/requests.ts'
import type { ClientRole } from '../../client/node.ts'
import type { Target } from '../../locate/find-cluster.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import type { Invocation } from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import type { View } from '../output/types.ts'
import type { ObjectPath } from './paths.ts'
import { obeyingStale, withStaleReads } from './stale.ts'

type RequestType = keyof FileRequests

const CHANGES: readonly RequestType[] = [
  'createBucket',
  'setPublic',
  'setPublicPrefix',
  'closeObject',
  'origins',
  'deleteBucket',
  'remove',
  'resumeCollection',
  'limitBucket',
  'setLayout',
  'acceptDisk',
  'takePoint',
]

/** A transfer is tied to its connection, so the client does not follow the leader. */
export function withFiles<T>(
  invocation: Invocation,
  role: ClientRole,
  work: (client: Client, view: View, target: Target) => Promise<T>,
): Promise<T> {
  return withClient(
    invocation,
    role,
    (client, view, target) => work(obeyingStale(invocation, client), view, target),
    { followLeader: false, operator: role === 'admin' },
  )
}

/**
 * Sends a request. After a lost connection it is sent again if it `isRepeatable`, which by default
 * means that it changes nothing.
 */
export async function ask<Type extends RequestType>(
  client: Client,
  type: Type,
  args: FileRequests[Type][0],
  { isRepeatable = !CHANGES.includes(type) }: { readonly isRepeatable?: boolean } = {},
): Promise<FileRequests[Type][1]> {
  try {
    return await withStaleReads(client, type, async (reading) => {
      const request = { ...args, ...reading }
      if (isRepeatable) return askRepeatedly(client, type, request)
      return (await askFiles(client, type, request)).head
    })
  } catch (error) {
    throw CHANGES.includes(type) ? error : withoutDoubt(error)
  }
}

export async function filesAt(client: Client, prefix: ObjectPath): Promise<FileInfo[]> {
  const all: FileInfo[] = []
  for await (const { files } of pagesOf(client, prefix, '')) all.push(...files)
  return all
}

/**
 * Yields the pages of the objects whose keys begin with the path's key. With the delimiter '', no
 * folders are rolled up.
 */
export function pagesOf(
  client: Client,
  { bucket, key: prefix }: ObjectPath,
  delimiter: string,
  listsVersions = false,
): AsyncGenerator<FileRequests['list'][1]> {
  const query = { bucket, prefix, delimiter, listsVersions }
  return listPages((page) => ask(client, 'list', page), query)
}
