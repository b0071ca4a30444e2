/**
 * The records of apps are signed and encrypted with the admin token, which is derived from the
 * topic. A snapshot file holds neither, so its apps run only if the restore is given the old topic.
 */

import { counted } from '../../base/pure/amounts.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { derive } from '../../client/locate/find-cluster.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { decodeRecordText, nameIn, openWithAny } from '../../functions/store/record.ts'
import { knownEpochs } from '../../node/members/member-secret.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { CommandError, type Invocation, switchFlag } from '../command.ts'
import type { Destination } from './destination.ts'

/** A record begins with its signature. Keys from etcd may have the same prefix, and are no apps. */
const SEALED = /^[0-9a-f]{64}\n/

/**
 * Throws if the state has apps, and no topic that the restored node will know opens any of them.
 */
export async function requireTopicOfApps(
  invocation: Invocation,
  { applied, record }: OldState,
  { path, topic }: Destination,
): Promise<void> {
  const items = applied.changes?.itemsUnder?.(Buffer.from(FUNCTIONS_PREFIX)) ?? []
  const apps = [...items].flatMap(({ key, value }) => {
    const name = nameIn(Buffer.from(key).toString())
    const sealed = name === null ? '' : decodeRecordText(value)
    return name !== null && SEALED.test(sealed) ? { name, sealed } : []
  })
  if (apps.length === 0 || switchFlag(invocation, 'without-apps')) return
  const topics = [topic, readTopic(nodeDisk, path)].filter((one) => one !== null)
  for (const one of new Set(topics)) {
    const derived = await derive(one, invocation.io.env)
    const tokens = knownEpochs(record.access).map(({ epoch, secret }) =>
      derived.tokens('admin', epoch, secret),
    )
    if (apps.some(({ name, sealed }) => openWithAny(name, sealed, tokens))) return
  }
  const names = escapeControls(apps.map(({ name }) => name).join(', '))
  throw new CommandError(
    'no-topic',
    `the snapshot has ${counted(apps.length, 'app')} (${names}), which can run only with the topic of the old cluster, but ${topics.length === 0 ? 'no topic is given' : 'another topic is given'}`,
    'Add --topic-file FILE with the old topic. If that is lost, add --without-apps, and deploy each app again with its secrets',
  )
}
