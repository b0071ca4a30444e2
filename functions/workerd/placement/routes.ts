/**
 * Learns which requests of a function are faster at the *owner* of a database, the instance that
 * runs it. A URL has a *credit*: the round trips that its last requests have saved there, or would
 * have. A URL that is seen for the first time is treated like the last new URLs of the same
 * *shape*. For `/posts/7?full` the shapes are `/posts/NUMBER`, and then any path of two segments
 * below `/posts`.
 */
import { crc32 } from 'node:zlib'

export interface Lesson {
  readonly database: string
  /** The round trips that running at the owner saves. It is negative if that costs time. */
  readonly saved: number
  /** Whether `saved` may come from the queries of other requests. It then earns no first credit. */
  readonly isDoubtful?: boolean
}

const ROUTES_MAX = 4096
/**
 * With this cap, a URL that stops using its database runs locally again after this many requests.
 */
const CREDIT_MAX = 3

export class Routes {
  /** They are kept by hash, least recently used first. */
  readonly #routes = new Map<number, { readonly database: string; readonly credit: number }>()

  /** Returns the database at whose owner the request should run, or null. */
  databaseFor(method: string, url: string): string | null {
    for (const key of keysOf(method, url)) {
      const route = this.#routes.get(key)
      if (route !== undefined) return route.credit > 0 ? route.database : null
    }
    return null
  }

  learn(method: string, url: string, { database, saved, isDoubtful }: Lesson): void {
    for (const [level, key] of keysOf(method, url).entries()) {
      const known = this.#routes.get(key)
      const before = known?.credit ?? (level === 2 ? -1 : 0)
      const gain = isDoubtful && before <= 0 ? Math.min(0, saved) : saved
      const credit =
        level === 0
          ? Math.max(0, Math.min(CREDIT_MAX, before + gain))
          : Math.min(1, saved > 0 ? before + Math.sign(gain) : -1)
      this.#routes.delete(key)
      this.#routes.set(key, { credit, database: saved > 0 ? database : (known?.database ?? '') })
      if (this.#routes.size > ROUTES_MAX)
        this.#routes.delete(this.#routes.keys().next().value as number)
      if (known !== undefined) return
    }
  }
}

/** Returns the keys of a URL and of its two shapes. */
function keysOf(method: string, url: string): number[] {
  const [path = ''] = url.replace(/^\/fn\/[^/?]+/, '').split('?', 1)
  const segments = path.split('/').map((one) => (/\d/.test(one) ? '0' : one))
  const family = `${segments.length} ${segments.length > 2 ? segments[1] : ''}`
  return [url, segments.join('/'), family].map((text, at) => crc32(`${at} ${method} ${text}`))
}
