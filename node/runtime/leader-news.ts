/**
 * Tells clients and the embedding program who leads and at which address, whenever that changes.
 */
import type { PeerId, Term } from '../raft/types.ts'
import type { Replica } from '../replica/replica.ts'
import type { LeaderInfo } from '../service.ts'
import type { PeerBook } from './peer-book.ts'
import { leaderInfo } from './status.ts'

export class LeaderNews {
  readonly #peers: PeerBook
  readonly #urls: () => readonly string[]
  /** The leader that clients were last told about. */
  #leader: LeaderInfo = { leaderId: null, leaderUrl: null, term: 0 }
  /**
   * The core's leader and term when `#leader` was last checked; null when an address may have
   * changed since.
   */
  #leaderSeen: { readonly peer: PeerId | null; readonly term: Term } | null = null
  readonly #leaderListeners = new Set<(leader: LeaderInfo) => void>()

  /** `urls` returns this node's own URLs. */
  constructor(peers: PeerBook, urls: () => readonly string[]) {
    this.#peers = peers
    this.#urls = urls
  }

  get leader(): LeaderInfo {
    return this.#leader
  }

  listen(changed: (leader: LeaderInfo) => void): () => void {
    this.#leaderListeners.add(changed)
    return () => {
      this.#leaderListeners.delete(changed)
    }
  }

  addressesChanged(): void {
    this.#leaderSeen = null
  }

  /**
   * Notifies the listeners if the leader, its URL or the term has changed. It runs in every turn,
   * so the unchanged case is cheap.
   */
  tell(replica: Replica): void {
    const { leader: peer, term } = replica.raft
    if (this.#leaderSeen?.peer === peer && this.#leaderSeen.term === term) return
    this.#leaderSeen = { peer, term }
    const before = this.#leader
    const leader = leaderInfo({ ownUrl: this.#urls()[0] ?? null, peers: this.#peers }, replica)
    const { leaderId, leaderUrl } = leader
    if (leaderId === before.leaderId && leaderUrl === before.leaderUrl && term === before.term)
      return
    this.#leader = leader
    for (const listener of this.#leaderListeners) listener(leader)
  }
}
