/**
 * Leads a visitor's decrypted connection to a host of functions: this node's own, or that of the
 * nearest member which runs the app. The bytes are not parsed on the way.
 */
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { splice, takeHead } from '../../base/streams.ts'
import { type Entrance, VISITOR_HEAD_BYTES } from '../../protocol/host-ports.ts'
import type { StreamingNode } from '../../protocol/member-calls.ts'
import type { MemberStatus } from '../../protocol/status.ts'
import { VISITOR_PROTOCOL } from '../transport/member-streams.ts'

export interface AppConnectionsParts {
  readonly node: StreamingNode & { readonly members: readonly MemberStatus[] }
  /** Returns the entrance of the host beside this node, if one runs. */
  readonly entrance: () => Entrance | undefined
}

/** After this time without an answer, the next member is tried. */
const ANSWER_MS_MAX = 3000
const ACCEPTED = '+'

export class AppConnections {
  readonly #parts: AppConnectionsParts

  constructor(parts: AppConnectionsParts) {
    this.#parts = parts
    parts.node.handle(VISITOR_PROTOCOL, async (stream) => {
      const host = await takeHead(
        stream.on('error', () => {}),
        VISITOR_HEAD_BYTES,
      ).then(
        (head) => this.#toOwnHost(`${head}`.trim()),
        () => null,
      )
      if (host === null) return void stream.destroy()
      stream.write(ACCEPTED)
      splice(stream, host)
    })
  }

  /** Returns null if no host takes the connection. */
  async open(app: string, address: string): Promise<Duplex | null> {
    const [{ node }, head] = [this.#parts, `${app} ${address}`]
    const own = await this.#toOwnHost(head)
    if (own !== null) return own
    const others = node.members
      .filter(({ link }) => link === 'direct')
      .sort((a, b) => (a.rttMs ?? 0) - (b.rttMs ?? 0))
    for (const { memberId } of others) {
      const stream = await node.connect(memberId, VISITOR_PROTOCOL).then(
        (one) => greeted(one, head, ACCEPTED),
        () => null,
      )
      if (stream !== null) return stream
    }
    return null
  }

  async #toOwnHost(head: string): Promise<Duplex | null> {
    const entrance = this.#parts.entrance()
    if (entrance === undefined) return null
    const { port, secret, proof } = entrance
    return greeted(connect({ host: '127.0.0.1', port, noDelay: true }), `${secret} ${head}`, proof)
  }
}

async function greeted(stream: Duplex, head: string, expected: string): Promise<Duplex | null> {
  const late = setTimeout(() => stream.destroy(), ANSWER_MS_MAX)
  stream.on('error', () => {}).write(head.padEnd(VISITOR_HEAD_BYTES))
  const answer = await takeHead(stream, expected.length).catch(() => '')
  clearTimeout(late)
  if (`${answer}` === expected) return stream
  stream.destroy()
  return null
}
