/** Questions between the machines of a store: each is one stream, with bytes in and bytes out. */

/** A node accepts 32 streams from another. Further questions wait here. */
const STREAMS_MAX = 24
/** For a machine whose link is up and whose disk hangs. */
const ANSWER_MS_MAX = 120_000

export class Peers {
  #node
  /** @type {Map<string, (question: Buffer) => Promise<Buffer | string> | string>} */
  #answers = new Map()
  /** @type {Map<number, { open: number, waiting: (() => void)[] }>} */
  #queues = new Map()
  #self = null

  /** @param {import('raft-p2p').LocalNode} node */
  constructor(node) {
    this.#node = node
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
    this.#node.handle(protocol, async (stream) => {
      try {
        stream.end(await answer(await bytesOf(stream)))
      } catch (error) {
        stream.destroy(error)
      }
    })
  }

  /**
   * @param {number} member
   * @param {string} protocol
   * @param {Buffer | string} question
   * @returns {Promise<Buffer>}
   */
  async ask(member, protocol, question) {
    if (member === this.self) return asBytes(await this.#answers.get(protocol)(asBytes(question)))
    if (!this.#queues.has(member)) this.#queues.set(member, { open: 0, waiting: [] })
    const queue = this.#queues.get(member)
    if (queue.open < STREAMS_MAX) queue.open++
    else await new Promise((resolve) => queue.waiting.push(resolve))
    let timer
    try {
      const stream = await this.#node.connect(member, protocol)
      timer = setTimeout(() => stream.destroy(new Error('a machine hangs')), ANSWER_MS_MAX)
      stream.end(question)
      return await bytesOf(stream)
    } finally {
      clearTimeout(timer)
      if (queue.waiting.length > 0) queue.waiting.shift()()
      else queue.open--
    }
  }
}

function asBytes(value) {
  return typeof value === 'string' ? Buffer.from(value) : value
}

async function bytesOf(stream) {
  const pieces = []
  for await (const piece of stream) pieces.push(piece)
  return Buffer.concat(pieces)
}
