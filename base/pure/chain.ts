/**
 * A doubly linked list, for items that come and go with each request. A Set would hash each one and
 * resize all the time, and V8's old hash tables would keep the items alive until a full garbage
 * collection.
 */
export interface Link<Member> {
  readonly member: Member
  before: Link<Member> | null
  after: Link<Member> | null
}

export class Chain<Member> {
  #last: Link<Member> | null = null

  add(member: Member): Link<Member> {
    const link = { member, before: this.#last, after: null }
    if (this.#last !== null) this.#last.after = link
    this.#last = link
    return link
  }

  /** Unlinks an item. Removing it twice does nothing. */
  remove(link: Link<Member>): void {
    const { before, after } = link
    if (before !== null) before.after = after
    if (after !== null) after.before = before
    if (link === this.#last) this.#last = before
    link.before = null
    link.after = null
  }

  /** Returns the items in a new array, the oldest first. */
  members(): Member[] {
    const members: Member[] = []
    for (let link = this.#last; link !== null; link = link.before) members.push(link.member)
    return members.reverse()
  }
}
