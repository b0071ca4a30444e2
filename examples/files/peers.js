/** Questions between the machines of a store: each is one stream, with bytes in and bytes out. */
import { MemberCalls } from 'raft-p2p/chunks'

export class Peers {
  #node
  /** @type {Map<string, (question: Buffer) => Promise<Buffer | string> | string>} */
  #answers = new Map()
  #calls
  #self = null

  /** @param {import('raft-p2p').LocalNode} node */
  constructor(node) {
    this.#node = node
    this.#calls = new MemberCalls(node)
  }

  /** The memberId of this machine; null until it is a member. */
  get self() {
    this.#self ??= this.#node.status().memberId
    return this.#self
  }

  /** The memberIds of the machines to which a link is up, and of this one. */
  get reachable() {
    return this.#node.members.filter(({ link }) => link !== 'down').map(({ memberId }) => memberId)
  }

  /** An error of `answer` reaches the machine that has asked. */
  handle(protocol, answer) {
    this.#answers.set(protocol, answer)
    this.#calls.handle(protocol, answer)
  }

  /**
   * @param {number} member
   * @param {string} protocol
   * @param {Buffer | string} question
   * @returns {Promise<Buffer>}
   */
  async ask(member, protocol, question) {
    if (member === this.self) return asBytes(await this.#answers.get(protocol)(asBytes(question)))
    return this.#calls.ask(member, protocol, [asBytes(question)])
  }
}

function asBytes(value) {
  return typeof value === 'string' ? Buffer.from(value) : value
}
