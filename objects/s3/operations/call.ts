/** What every S3 operation gets and returns, and the steps that several of them share. */

import { Semaphore } from '../../../base/semaphore.ts'
import { shareOf } from '../../chunks/shares.ts'
import type { GroupedDeletes } from '../../databases/grouped-deletes.ts'
import type { LogMerger } from '../../databases/log-merger.ts'
import type { Caller } from '../../host.ts'
import { gather, type ObjectStore, type OpenObject } from '../../store.ts'
import { payloadOf, type RequestBody } from '../payload.ts'
import type { Answer, RequestHead } from '../request.ts'
import { Element } from '../xml.ts'

export interface S3Call extends RequestHead, RequestBody {
  readonly store: ObjectStore
  readonly caller: Caller
  /** The helpers for workerd's database files, which are present only if the caller is workerd. */
  readonly workerdLogs?: LogMerger | undefined
  readonly workerdDeletes?: GroupedDeletes | undefined
  /** Where workerd's index of alarms is stored. `key` has been translated already. */
  readonly systemPrefix?: string | undefined
  /** Authenticates the fields of a form. */
  readonly signerOf: (fields: ReadonlyMap<string, string>) => Promise<Caller>
  /** The objects that the server closes once the answer has left. */
  readonly opened: OpenObject[]
}

export type Operation = (call: S3Call) => Promise<Answer>

export const NO_CONTENT: Answer = { status: 204 }
/** The limits on XML: that of settings, and that of a list of objects or parts. */
export const SETTINGS_BYTES_MAX = 64 * 1024
export const LIST_BYTES_MAX = 3 * 1024 * 1024

/**
 * Parsing a document takes many times its size in memory, so long ones are parsed one at a time.
 */
const longDocuments = new Semaphore(1)

export async function readXml(
  call: S3Call,
  root: string,
  bytesMax = SETTINGS_BYTES_MAX,
): Promise<Element> {
  const { size, bytes } = payloadOf(call, bytesMax)
  // A long document takes as much memory as a transfer.
  const isLong = (size ?? bytesMax) > SETTINGS_BYTES_MAX
  const release = isLong ? call.store.transfers.shares.take(shareOf(call.caller, call)) : null
  return gather(bytes)
    .then((xml) =>
      isLong ? longDocuments.run(() => Element.parseInTurns(xml, root)) : Element.parse(xml, root),
    )
    .finally(release)
}

export async function openObject(
  call: S3Call,
  path: Pick<S3Call, 'bucket' | 'key'> = call,
): Promise<OpenObject> {
  const open = await call.store.open(call.caller, path)
  call.opened.push(open)
  return open
}
