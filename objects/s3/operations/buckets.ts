/** The operations on buckets themselves. */
import type { Bucket, BucketSettings } from '../../../node/state/catalog/records.ts'
import { found, ObjectError } from '../../errors.ts'
import { ANONYMOUS } from '../../host.ts'
import { gather } from '../../store.ts'
import { payloadOf } from '../payload.ts'
import { type Answer, xmlAnswer } from '../request.ts'
import { isoDate, OWNER, parseInteger } from '../values.ts'
import { Element } from '../xml.ts'
import { isPublicRead, tagsAnswer, tagsIn } from './attributes.ts'
import { NO_CONTENT, type Operation, readXml, type S3Call, SETTINGS_BYTES_MAX } from './call.ts'

const BUCKET_TAGS_MAX = 50

export const listBuckets: Operation = async ({ store, caller, query }) => {
  if (caller === ANONYMOUS)
    throw new ObjectError(
      'AccessDenied',
      'this is the S3 API of raft-p2p, and listing buckets needs a signature; `raft-p2p bucket access` prints keys',
    )
  const prefix = query.get('prefix') ?? ''
  const after = query.get('continuation-token') ?? ''
  const all = (await store.buckets(caller)).filter(
    ({ name }) => name.startsWith(prefix) && name > after,
  )
  const page = all.slice(0, parseInteger('max-buckets', query.get('max-buckets'), 1))
  return xmlAnswer('ListAllMyBucketsResult', {
    Owner: OWNER,
    Buckets: {
      Bucket: page.map(({ name, createdMs }) => ({ Name: name, CreationDate: isoDate(createdMs) })),
    },
    ContinuationToken: page.length < all.length ? page.at(-1)?.name : null,
    Prefix: query.get('prefix'),
  })
}

/** A cluster answers to every region, so any location is accepted. */
export const createBucket: Operation = async (call) => {
  const body = await gather(payloadOf(call, SETTINGS_BYTES_MAX).bytes)
  const root =
    body.length === 0
      ? undefined
      : Element.parse(body, 'CreateBucketConfiguration').only('LocationConstraint', 'Tags')
  await call.store.createBucket(call.caller, call.bucket, {
    isListable: isPublicRead(call.headers),
    tags: tagsIn(root?.child('Tags'), BUCKET_TAGS_MAX),
  })
  return { headers: { location: `/${call.bucket}` } }
}

export const deleteBucket: Operation = async ({ store, caller, bucket }) => {
  await store.change(caller, { type: 'deleteBucket', bucket })
  return NO_CONTENT
}

/** Makes an operation whose answer is the same for every bucket. */
export function describingBucket(answer: Answer): Operation {
  return async ({ store, caller, bucket }) => {
    await store.requireBucket(caller, bucket)
    return answer
  }
}

export function readBucket({ store, caller, bucket }: S3Call): Promise<Bucket> {
  return store.read(caller, 'read', { bucket, key: '' }, (catalog) =>
    found(catalog.bucket(bucket), 'NoSuchBucket'),
  )
}

export async function configure(
  { store, caller, bucket, method }: S3Call,
  settings: BucketSettings,
): Promise<Answer> {
  await store.change(caller, { type: 'configureBucket', bucket, settings })
  return method === 'DELETE' ? NO_CONTENT : {}
}

export const getBucketTagging: Operation = async (call) => {
  const { tags = [] } = await readBucket(call)
  if (tags.length === 0)
    throw new ObjectError('NoSuchTagSet', 'the bucket has no tags; PutBucketTagging sets them')
  return tagsAnswer(tags)
}

export const putBucketTagging: Operation = async (call) =>
  configure(call, {
    tags: tagsIn(
      (await readXml(call, 'Tagging')).only('TagSet').child('TagSet')?.only('Tag'),
      BUCKET_TAGS_MAX,
    ),
  })
