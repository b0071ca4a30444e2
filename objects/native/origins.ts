/**
 * `bucket cors`: the origins whose pages may use a bucket. They are one CORS rule, beside those of
 * PutBucketCors.
 */
import type { FileRequests } from '../../protocol/admin/table.ts'
import { invalid } from '../errors.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const RULE = {
  id: 'raft-p2p',
  methods: ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'],
  headers: ['*'],
  exposed: ['ETag', 'Location', 'Content-Range', 'Accept-Ranges', 'Content-Disposition', '*'],
  maxAgeSeconds: 600,
}

/**
 * Returns the origins of all rules afterwards. An origin that is removed is taken out of every rule
 * that has it.
 */
export async function changeOrigins(
  store: ObjectStore,
  caller: Caller,
  { bucket, origins, isAllowed }: FileRequests['origins'][0],
): Promise<string[]> {
  const before = await store.read(
    caller,
    'write',
    { bucket, key: '' },
    (catalog) => catalog.bucket(bucket)?.cors ?? [],
  )
  const unknown = origins.find((origin) => !before.some((rule) => rule.origins.includes(origin)))
  if (!isAllowed && unknown !== undefined)
    throw invalid('an origin to remove', 'one that the bucket allows', unknown)
  const own = before.find(({ id }) => id === RULE.id)
  const cors = (
    isAllowed
      ? [
          { ...RULE, origins: [...new Set([...(own?.origins ?? []), ...origins])] },
          ...before.filter((one) => one !== own),
        ]
      : before.map((rule) => ({
          ...rule,
          origins: rule.origins.filter((one) => !origins.includes(one)),
        }))
  ).filter((rule) => rule.origins.length > 0)
  if (origins.length > 0)
    await store.change(caller, { type: 'configureBucket', bucket, settings: { cors } })
  return [...new Set(cors.flatMap((rule) => rule.origins))]
}
