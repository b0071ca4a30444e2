/**
 * Answers one question about a loopback connection: does the process at its other end run as the
 * same user as this node? The kernel says so (peer-socket.ts). In every unclear case the answer is
 * no.
 */
import type { Socket } from 'node:net'
import { createFindPeerSocket, type FindPeerSocket } from './peer-socket.ts'

export type IsSameUser = (socket: Socket) => Promise<boolean>

export interface SameUserOptions {
  readonly findPeerSocket?: FindPeerSocket
  /** This node's own user; null when the system has none. */
  readonly uid?: number | null
}

/**
 * The kernel shows this number for every user that this node's user namespace does not know. A node
 * with this uid therefore matches no caller. `/proc/sys/kernel/overflowuid` could name another
 * number; in practice it is never changed.
 */
const UNKNOWN_UID = 65_534

export function createSameUser(options: SameUserOptions = {}): IsSameUser {
  const { findPeerSocket = createFindPeerSocket(), uid = process.geteuid?.() ?? null } = options
  return async (socket) => {
    if (uid === null || uid === UNKNOWN_UID) return false
    return (await findPeerSocket(socket))?.uid === uid
  }
}
