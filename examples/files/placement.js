/**
 * The leader decides which machines store chunks: the members that it has seen within `awayMsMax`.
 */

export class Placement {
  #parts
  /** @type {Map<number, number>} When this machine, as the leader, last saw each member. */
  #seenMs = new Map()

  /** @param {import('./store.js').Parts} parts */
  constructor(parts) {
    this.#parts = parts
  }

  /** The mirror must be fresh. */
  async update() {
    const { node, db, mirror, settings } = this.#parts
    const { members, memberId, leaderId } = node.status()
    if (memberId === null || leaderId !== memberId) return this.#seenMs.clear()
    const nowMs = performance.now()
    const present = members.filter(({ memberId: id, link }) => {
      // A new leader gives each store its time anew, but does not take a lost one back.
      const isUnseen = !this.#seenMs.has(id) && mirror.stores.includes(id)
      if (link !== 'down' || isUnseen) this.#seenMs.set(id, nowMs)
      return this.#seenMs.has(id) && nowMs - this.#seenMs.get(id) < settings.awayMsMax
    })
    const stores = present.map((member) => member.memberId).sort((a, b) => a - b)
    if (`${stores}` === `${mirror.stores}`) return
    await db.call('place', [stores])
    await mirror.refresh(db)
  }
}
