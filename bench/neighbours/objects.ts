/** The noisy neighbour's loads on the S3 API. */
import { randomBytes } from 'node:crypto'
import { connect } from '../../client/node.ts'
import { statusOf, TOPIC } from '../../test/support/process/harness.ts'
import { addUser, raw } from '../../test/support/process/s3-cluster.ts'
import { rateOf, roundTrip, type Target } from '../objects/clients.ts'

const SMALL_OBJECTS = 2000
/** The AWS CLI uploads this many parts of this size at once. */
const PARALLEL = { count: 10, bytes: 8 * 1024 * 1024 }
let target: Promise<Target> | undefined

async function openBucket(url: string): Promise<Target> {
  const admin = await connect(url, { topic: TOPIC, role: 'admin' })
  const credentials = await addUser(admin, `noisy-${process.pid}`, { write: [{ bucket: 'noise' }] })
  admin.close()
  const { s3Url = '' } = await statusOf(url)
  await raw(s3Url, credentials, { method: 'PUT', path: '/noise' })
  return { endpoints: [s3Url], credentials }
}

export async function moveLargeObject(url: string, megabytes: number): Promise<string> {
  target ??= openBucket(url)
  await roundTrip(await target, '/noise/large', megabytes)
  return `${megabytes} MB up and down`
}

export async function putParallelObjects(url: string): Promise<string> {
  target ??= openBucket(url)
  const body = randomBytes(PARALLEL.bytes)
  await rateOf(await target, { count: PARALLEL.count }, (send, at) =>
    send('PUT', `/noise/parallel-${at}`, body),
  )
  return `${PARALLEL.count} uploads at once`
}

export async function putAndListSmallObjects(url: string): Promise<string> {
  target ??= openBucket(url)
  await rateOf(await target, { count: SMALL_OBJECTS }, (send, at) =>
    send('PUT', `/noise/${at}`, randomBytes(4096)),
  )
  await rateOf(await target, { count: 64 }, (send) => send('GET', '/noise?list-type=2'))
  return `${SMALL_OBJECTS} puts and 64 pages`
}
