/**
 * Counts connections by their origin (IP address), to share a connection limit fairly. Until the
 * limit is reached, one origin may have any number of them.
 *
 * Example: the limit is 256, and the origin A has all 256 connections. One more from B closes A's
 * newest, and so on until both hold 128. One more from A is refused.
 */

export class Shares<T> {
  readonly #origins = new Map<T, string>()
  readonly #held = new Map<string, T[]>()

  get size(): number {
    return this.#origins.size
  }

  /** The origin that holds the most. */
  get largest(): string {
    let found = ''
    let most = 0
    for (const [origin, { length }] of this.#held)
      if (length > most) [found, most] = [origin, length]
    return found
  }

  /** Adds a connection, or moves it to another origin. */
  set(connection: T, address: string): void {
    const origin = originOf(address)
    if (this.#origins.get(connection) === origin) return
    this.delete(connection)
    this.#origins.set(connection, origin)
    if (!this.#held.has(origin)) this.#held.set(origin, [])
    this.#held.get(origin)?.push(connection)
  }

  delete(connection: T): void {
    const origin = this.#origins.get(connection)
    if (origin === undefined) return
    this.#origins.delete(connection)
    const held = this.#held.get(origin) as T[]
    held.splice(held.lastIndexOf(connection), 1)
    if (held.length === 0) this.#held.delete(origin)
  }

  /**
   * Removes and returns the connection to close now that `added` exceeds the limit: the newest of
   * the largest origin, or `added` itself if no origin holds more than its own.
   */
  evictFor(added: T): T {
    const own = this.#held.get(this.#origins.get(added) ?? '') ?? []
    const most = this.#held.get(this.largest) ?? []
    const evicted = most.length > own.length ? (most.at(-1) as T) : added
    this.delete(evicted)
    return evicted
  }
}

/**
 * An IPv4 address, or the /64 network of an IPv6 address: one machine can use every address of its
 * /64.
 */
export function originOf(address: string): string {
  const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1]
  if (mapped !== undefined) return mapped
  if (!address.includes(':')) return address
  const [head = '', tail] = address.replace(/%.*$/, '').split('::')
  const groups = head === '' ? [] : head.split(':')
  if (tail !== undefined) {
    const behind = tail === '' ? [] : tail.split(':')
    while (groups.length + behind.length < 8) groups.push('0')
    groups.push(...behind)
  }
  return `${groups.slice(0, 4).join(':')}::/64`
}
