/** What every S3 operation gets and returns, and the steps that several of them share. */
import type { Caller } from '../../host.ts'
import { gather, type ObjectStore, type OpenObject } from '../../store.ts'
import { payloadOf, type RequestBody } from '../payload.ts'
import type { Answer, RequestHead } from '../request.ts'
import { Element } from '../xml.ts'

export interface S3Call extends RequestHead, RequestBody {
  readonly store: ObjectStore
  readonly caller: Caller
  /** The objects that the server closes once the answer has left. */
  readonly opened: OpenObject[]
}

export type Operation = (call: S3Call) => Promise<Answer>

export const NO_CONTENT: Answer = { status: 204 }
/** The limits on XML: that of settings, and that of a list of objects or parts. */
export const SETTINGS_BYTES_MAX = 64 * 1024
export const LIST_BYTES_MAX = 3 * 1024 * 1024

export async function readXml(
  call: RequestBody,
  root: string,
  bytesMax = SETTINGS_BYTES_MAX,
): Promise<Element> {
  return Element.parse(await gather(payloadOf(call, bytesMax).bytes), root)
}

export async function openObject(
  call: S3Call,
  path: Pick<S3Call, 'bucket' | 'key'> = call,
): Promise<OpenObject> {
  const open = await call.store.open(call.caller, path)
  call.opened.push(open)
  return open
}
