/**
 * Gives all stateful instances of a host the same `Peers`, and so the same lease. The first
 * instance that starts after a lease has ended opens a new one.
 */
import { onAbort } from '../../../client/signals.ts'
import type { NodeLink } from '../node-link.ts'
import { Peers } from './peers.ts'

export class SharedPeers {
  readonly #link: NodeLink
  #current: Promise<Peers> | null = null

  constructor(link: NodeLink) {
    this.#link = link
  }

  /**
   * Passes peers with a live lease to `enter`, which must count its instance at once. The last
   * instance may leave while this call awaits the peers. That releases their lease, so the call
   * then opens a new one.
   */
  async use<T>(enter: (peers: Peers) => T): Promise<T> {
    for (;;) {
      this.#current ??= this.#open()
      const peers = await this.#current
      if (!peers.lease.ended.aborted) return enter(peers)
    }
  }

  /** Lets the other hosts take over at once. */
  async close(): Promise<void> {
    await this.#current?.then(
      ({ lease }) => lease.release(),
      () => {},
    )
  }

  #open(): Promise<Peers> {
    const forget = (): void => {
      this.#current = null
    }
    const opening = Peers.open(this.#link)
    opening.then(({ lease }) => onAbort(lease.ended, forget), forget)
    return opening
  }
}
