/**
 * Finds the socket at the other end of a loopback connection in the kernel's tables of TCP sockets:
 * which user it belongs to, and its inode. In every unclear case the answer is null: without tables
 * (macOS, a sandbox), without a matching line, or with several sockets.
 */
import { open } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { TURN_BYTES } from '../../../base/turn-budget.ts'
import { TurnQueue } from '../../../base/turn-queue.ts'

export interface PeerSocket {
  readonly uid: number
  readonly inode: number
}

/** Finds the socket at the other end of the connection. The result is cached per connection. */
export type FindPeerSocket = (socket: Socket) => Promise<PeerSocket | null>

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6']
const READ_BYTES = 64 * 1024
/**
 * Hundreds of connections can wait for the same read. This many of them go on in one event-loop
 * turn.
 */
const CONNECTIONS_PER_TURN = 16
/**
 * The table is not read atomically: a line can be missed when its neighbour disappears during the
 * read, which is common in a flood of connections. So a missing line causes another read, up to
 * this many in all. Another user's connection has a line too, and needs no second read.
 */
const ATTEMPTS_MAX = 8
/**
 * Matches a line, `sl: local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode`. A
 * line with inode 0 belongs to a socket that its process has closed, and the kernel shows user 0
 * for it, whichever user it had. So it does not match.
 */
const OPEN_SOCKET = /: ([0-9A-F:]+ [0-9A-F:]+) [0-9A-F]{2} \S+ \S+ \S+ +(\d+) +\d+ +([1-9]\d*) /g

/** The open sockets by their two ends, `local_address rem_address`. */
type SocketIndex = ReadonlyMap<string, readonly PeerSocket[]>

/** `readTables` yields the text of the kernel's TCP tables, in pieces of any size. */
export function createFindPeerSocket(readTables = readSystemTables): FindPeerSocket {
  const fresh = shareReads(() => indexSockets(readTables()))
  const turns = new TurnQueue()
  const answers = new WeakMap<Socket, Promise<PeerSocket | null>>()

  const find = async (socket: Socket): Promise<PeerSocket | null> => {
    const ends = endsOfPeer(socket)
    if (ends === null) return null
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const index = await fresh()
      await turns.wait(TURN_BYTES / CONNECTIONS_PER_TURN)
      const [found, ...others] = ends.flatMap((form) => index.get(form) ?? [])
      // Check this after the read: as long as this connection was open, no other process could have
      // had the peer's port.
      if (!isConnected(socket)) return null
      if (found === undefined) continue
      // The kernel may show the same socket twice when others come and go during the read.
      const isClear = others.every(({ uid, inode }) => uid === found.uid && inode === found.inode)
      return isClear ? found : null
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

async function* readSystemTables(): AsyncIterable<string> {
  const buffer = Buffer.allocUnsafe(READ_BYTES)
  for (const path of TABLES) {
    try {
      const file = await open(path)
      try {
        for (;;) {
          const { bytesRead } = await file.read(buffer, 0, READ_BYTES, null)
          if (bytesRead === 0) break
          yield buffer.toString('latin1', 0, bytesRead)
        }
      } finally {
        await file.close()
      }
    } catch {
      // A system may lack a table, or both. Its connections then have no line.
    }
  }
}

/**
 * Coalesces reads: one runs at a time, and serves every connection that asked before it began. So a
 * flood of connections never causes concurrent reads.
 */
function shareReads(read: () => Promise<SocketIndex>): () => Promise<SocketIndex> {
  let running: Promise<SocketIndex> = Promise.resolve(new Map())
  let next: Promise<SocketIndex> | null = null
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
 * Scans the tables piece by piece, once for all waiting connections. They can have megabytes,
 * because a closed connection stays in them for a minute.
 */
async function indexSockets(pieces: AsyncIterable<string>): Promise<SocketIndex> {
  const index = new Map<string, PeerSocket[]>()
  let rest = ''
  for await (const piece of pieces) {
    const text = rest + piece
    const end = text.lastIndexOf('\n') + 1
    rest = text.slice(end)
    for (const [, ends = '', uid, inode] of text.slice(0, end).matchAll(OPEN_SOCKET)) {
      index.getOrInsert(ends, []).push({ uid: Number(uid), inode: Number(inode) })
    }
  }
  return index
}

/**
 * Returns the ways in which the tables may write the two ends of the peer's socket, or null without
 * IP addresses.
 */
function endsOfPeer(socket: Socket): string[] | null {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  const peer = endIn(remoteAddress, remotePort)
  const own = endIn(localAddress, localPort)
  if (peer === null || own === null) return null
  // An IPv4 connection may be listed in either table: in tcp, or in tcp6 with IPv4-mapped addresses
  // if the peer uses an IPv6 socket.
  return peer.flatMap((one, form) => (own[form] === undefined ? [] : `${one} ${own[form]}`))
}

/**
 * Returns the ways in which the tables may write an address with its port: two for IPv4, one for
 * `::1`, and null for any other address.
 */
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
 * A paused socket does not notice that its peer has reset the connection, and then another process
 * may already have the peer's port. So this asks the kernel with getpeername. Bun's sockets lack
 * that call, so there any socket that is not destroyed counts as connected.
 */
function isConnected(socket: Socket): boolean {
  if (socket.destroyed) return false
  const { _handle: handle } = socket as unknown as {
    _handle?: { getpeername?: (out: object) => number } | null
  }
  return typeof handle?.getpeername !== 'function' || handle.getpeername({}) === 0
}
