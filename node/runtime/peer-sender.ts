/** Sends frames over a peer's current link. Without a link they are dropped. */

import type { PeerId } from '../raft/types.ts'
import type { PeerFrame } from '../transport/transport.ts'
import { HeldAppends } from './held-appends.ts'
import type { RuntimeParts } from './parts.ts'
import type { PeerBook } from './peer-book.ts'

export class PeerSender {
  readonly #parts: RuntimeParts
  readonly #peers: PeerBook
  readonly #isClosed: () => boolean
  readonly #held = new Map<PeerId, HeldAppends>()

  constructor(parts: RuntimeParts, peers: PeerBook, isClosed: () => boolean) {
    this.#parts = parts
    this.#peers = peers
    this.#isClosed = isClosed
  }

  send(peer: PeerId, frames: readonly PeerFrame[]): void {
    const link = this.#peers.linkTo(peer)
    if (link === null) return
    this.#parts.transport.send(link.hello, frames)
  }

  /**
   * Returns the sender for the replica's frames to this peer, which may delay Appends to merge
   * them.
   */
  heldFor(peer: PeerId): HeldAppends {
    let held = this.#held.get(peer)
    if (held === undefined) {
      held = new HeldAppends(this.#parts, (frames) => {
        if (!this.#isClosed()) this.send(peer, frames)
      })
      this.#held.set(peer, held)
    }
    return held
  }

  linkDown(peer: PeerId): void {
    this.#held.get(peer)?.drop()
    this.#held.delete(peer)
  }
}
