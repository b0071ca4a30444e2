/**
 * The S3 endpoint through which one instance of a stateful app reads and writes the app's bucket.
 * It passes the signed requests to the node unchanged, and corrects what workerd would wrongly
 * trust (docs/internals/workerd.md).
 *
 * Each instance announces itself by a *record* in the bucket (node-records.ts). Each Durable Object
 * has an *owner record* there, which names the instance that runs it. In a *takeover*, another
 * instance becomes the owner.
 */
import { connect, createServer } from 'node:net'
import { listenOnLoopback } from '../../../base/streams.ts'
import type { Gate } from '../../../hosting/gate.ts'
import { ALARM_FILES_PREFIX } from '../../../protocol/alarm-index.ts'
import type { WorkerdChild } from '../child.ts'
import { relayHttp, type Verdict } from './http-relay.ts'
import { OwnRecord, RECORDS_PREFIX, shownRecord } from './node-records.ts'

export interface BucketProxyParts {
  readonly gate: Gate
  /** The node's S3 port on loopback. */
  readonly port: number
  readonly child: Pick<WorkerdChild, 'files' | 'failed' | 'ended'>
  /** The address that the instance's peers dial. */
  readonly address: string
  /** Returns the expiry to show in a live record. */
  readonly expiryMs: (key: string) => number
  /** Returns the keys of the instances' records that listings omit. */
  readonly unlisted: () => readonly string[]
  /** Whether a renewal of this version of a record need not be stored. */
  readonly isCurrent: (key: string, etag: string) => Promise<boolean>
  /** Called for each write of an object's owner record. */
  readonly claimed?: () => void
  /** Whether the files of alarms are hidden, so that no alarm, queue or Workflow is taken over. */
  readonly hidesAlarms?: boolean
}

const LOOPBACK = '127.0.0.1'
/** workerd would run the code under this prefix, which no administrator has signed. */
const DEPLOYS_PREFIX = 'v1/deploy/'
const ALARMS_LISTING = `prefix=${encodeURIComponent(ALARM_FILES_PREFIX)}`
const NO_SUCH_KEY = { status: 404, text: '<Error><Code>NoSuchKey</Code></Error>' }
const OBJECT_FILE = /^v1\/do\/[^/]+\/([^/]+)\/(leader\.json$)?/
const RECORDS_LISTING = `prefix=${encodeURIComponent(RECORDS_PREFIX)}`

/** Returns the endpoint's URL. It closes when the process ends. */
export async function serveBucket({
  port,
  child,
  gate,
  address,
  expiryMs,
  unlisted,
  isCurrent,
  claimed,
  hidesAlarms,
}: BucketProxyParts): Promise<string> {
  const record = new OwnRecord()
  const judge = async (method: string, url: string, whole: Buffer | null): Promise<Verdict> => {
    const key = url.slice(url.indexOf('/', 1) + 1)
    if (key.startsWith(DEPLOYS_PREFIX)) return NO_SUCH_KEY
    // workerd compares a record's expiry with its own wall clock. Here a record lives until its
    // instance or a host marks it as expired, so only the host's lease decides on a takeover.
    if (method === 'GET' && key.startsWith(RECORDS_PREFIX))
      return (text) => shownRecord(text, address, expiryMs(key))
    if (method === 'PUT' && key.startsWith(RECORDS_PREFIX) && whole !== null) {
      const etag = await record.spare(`${whole}`, (stored) => isCurrent(key, stored))
      if (etag !== null) return { etag }
    }
    if (method === 'GET' && key.startsWith('?') && key.includes(RECORDS_LISTING))
      return (listing) => without(listing, unlisted())
    if (hidesAlarms && method === 'GET' && key.startsWith('?') && key.includes(ALARMS_LISTING))
      return (listing) => listing.replace(/<(Contents|CommonPrefixes)>.*?<\/\1>/gs, '')
    const [, id, claim] = (method === 'PUT' && OBJECT_FILE.exec(key)) || []
    if (claim) claimed?.()
    if (id !== undefined) await (claim ? child.files.claimed(id) : child.files.confirm(id))
    // Hold writes back while the lease may have expired. workerd's own fencing is not enough: a
    // restore may bring back an old owner record that names this instance, and its late write would
    // then be accepted.
    if (method !== 'GET' && !gate.isOpen && !key.startsWith(RECORDS_PREFIX)) await gate.opened()
    child.failed.throwIfAborted()
    return 'pass'
  }
  const server = createServer({ noDelay: true }, (near) =>
    relayHttp(near, connect({ host: LOOPBACK, port, noDelay: true }), judge),
  )
  const own = await listenOnLoopback(server)
  void child.ended.then(() => server.close())
  return `http://${LOOPBACK}:${own}`
}

function without(listing: string, keys: readonly string[]): string {
  return listing.replace(/<Contents>.*?<\/Contents>/gs, (entry) =>
    keys.some((key) => entry.includes(key)) ? '' : entry,
  )
}
