/**
 * Finds the socket at the other end of a loopback connection in the kernel's tables of TCP sockets: which user it belongs to, and its
 * inode. In every unclear case the answer is null: without tables (macOS, a sandbox), without a matching line, or with several sockets.
 */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'

export interface PeerSocket {
  readonly uid: number
  readonly inode: number
}

/** Finds the socket at the other end of the connection. The result is cached per connection. */
export type FindPeerSocket = (socket: Socket) => Promise<PeerSocket | null>

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6']
/**
 * The table is not read atomically: a line can be missed when its neighbour disappears during the read, which is common in a flood of connections.
 * So a missing line causes another read, up to this many in all. Another user's connection has a line too, and needs no second read.
 */
const ATTEMPTS_MAX = 8

/** `readTables` returns the concatenated text of the kernel's TCP tables, or '' if none can be read. */
export function createFindPeerSocket(readTables = readSystemTables): FindPeerSocket {
  const fresh = shareReads(readTables)
  const answers = new WeakMap<Socket, Promise<PeerSocket | null>>()

  const find = async (socket: Socket): Promise<PeerSocket | null> => {
    const pattern = lineOfPeer(socket)
    if (pattern === null) return null
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const [found, ...others] = socketsIn(await fresh(), pattern)
      // Check this after the read: as long as this connection was open, no other process could have had the peer's port.
      if (!isConnected(socket)) return null
      if (found !== undefined) return others.length === 0 ? found : null
    }
    return null
  }

  return (socket) => {
    const known = answers.get(socket)
    if (known !== undefined) return known
    const answer = find(socket)
    answers.set(socket, answer)
    return answer
  }
}

async function readSystemTables(): Promise<string> {
  const texts = await Promise.all(TABLES.map((path) => readFile(path, 'latin1').catch(() => '')))
  return texts.join('')
}

/**
 * Coalesces reads: one runs at a time, and serves every connection that asked before it began. So a flood of connections never causes
 * concurrent reads.
 */
function shareReads(read: () => Promise<string>): () => Promise<string> {
  let running: Promise<string> = Promise.resolve('')
  let next: Promise<string> | null = null
  return () => {
    next ??= running.then(() => {
      next = null
      running = read()
      return running
    })
    return next
  }
}

/**
 * The sockets at the peer's end, each once: the kernel may show the same line twice when others come and go while it is read. A line
 * without an inode belongs to a socket that its process has closed; the kernel shows user 0 for it, whichever user it had.
 */
function socketsIn(tables: string, pattern: RegExp): PeerSocket[] {
  const sockets = new Map<string, PeerSocket>()
  for (const [, uid, inode] of tables.matchAll(pattern)) {
    if (inode === '0') continue
    sockets.set(`${uid} ${inode}`, { uid: Number(uid), inode: Number(inode) })
  }
  return [...sockets.values()]
}

/** Returns a pattern for the peer's line, `local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode`, or null without IP addresses. */
function lineOfPeer(socket: Socket): RegExp | null {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  const peer = endIn(remoteAddress, remotePort)
  const own = endIn(localAddress, localPort)
  if (peer === null || own === null) return null
  // An IPv4 connection may be listed in either table: in tcp, or in tcp6 with IPv4-mapped addresses if the peer uses an IPv6 socket.
  const pairs = peer.flatMap((one, form) => (own[form] === undefined ? [] : `${one} ${own[form]}`))
  return new RegExp(
    `: (?:${pairs.join('|')}) [0-9A-F]{2} \\S+ \\S+ \\S+ +(\\d+) +\\d+ +(\\d+) `,
    'g',
  )
}

/** Returns the ways in which the tables may write an address with its port: two for IPv4, one for `::1`, and null for any other address. */
function endIn(address: string | undefined, port: number | undefined): string[] | null {
  if (address === undefined || port === undefined) return null
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`
  if (address === '::1') return [`${word([0, 0, 0, 0]).repeat(3)}${word([0, 0, 0, 1])}${suffix}`]
  const match = /^(?:::ffff:)?(\d+)\.(\d+)\.(\d+)\.(\d+)$/i.exec(address)
  if (match === null) return null
  const four = word(match.slice(1).map(Number))
  const mapped = `${word([0, 0, 0, 0]).repeat(2)}${word([0, 0, 255, 255])}${four}`
  return [`${four}${suffix}`, `${mapped}${suffix}`]
}

/** The kernel prints four bytes of an address as one number in the byte order of the machine. */
function word(bytes: readonly number[]): string {
  const [value = 0] = new Uint32Array(Uint8Array.from(bytes).buffer)
  return value.toString(16).toUpperCase().padStart(8, '0')
}

/**
 * A paused socket does not notice that its peer has reset the connection, and then another process may already have the peer's port. So this asks
 * the kernel with getpeername. Bun's sockets lack that call, so there any socket that is not destroyed counts as connected.
 */
function isConnected(socket: Socket): boolean {
  if (socket.destroyed) return false
  const { _handle: handle } = socket as unknown as {
    _handle?: { getpeername?: (out: object) => number } | null
  }
  return typeof handle?.getpeername !== 'function' || handle.getpeername({}) === 0
}
