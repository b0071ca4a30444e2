/** The paths that load balancers and Compose files probe on Garage and MinIO. */
import { isPublicListing, isPublicObject } from '../../../node/state/catalog/public.ts'
import type { Host } from '../../host.ts'
import type { Answer, RequestHead } from '../request.ts'

const PATHS = /^\/(health|minio\/health\/(live|ready|cluster|cluster\/read))$/

/**
 * Answers an anonymous read if it is a health probe, and otherwise returns null. A public bucket or
 * object with the same path takes precedence.
 */
export async function probe(host: Host, head: RequestHead): Promise<Answer | null> {
  if (head.isHostStyle || !PATHS.test(head.rawPath)) return null
  const isPublic = head.key === '' ? isPublicListing : isPublicObject
  if (head.key === '' && head.query.size > 0) return null
  if (await host.read((catalog) => isPublic(catalog, head)).catch(() => false)) return null
  if (!head.rawPath.endsWith('/live')) await host.catchUp()
  return {}
}
