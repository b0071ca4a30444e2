/**
 * Planted bugs of applying, member streams and `leave`: the busy cluster finds them
 * (busy-cluster.ts).
 */
import type { PlantedBug } from './planted-bugs.ts'

export const BUSY_BUGS: readonly PlantedBug[] = [
  {
    name: 'a busy node applies one entry in each turn',
    file: 'node/runtime/runtime.ts',
    find: 'replica.drain(() => this.#parts.nowMs() < untilMs)',
    replace: 'replica.drain(() => false)',
    breaks: 'docs/internals/decisions.md, applying',
    check: 'keeps-up',
    seed: 272,
  },
  {
    name: 'a late `more` of a stream is answered with a reset',
    file: 'node/transport/member-streams.ts',
    find: "const isLost = event === 'data' || ",
    replace: "const isLost = event === 'more' || event === 'data' || ",
    breaks: 'docs/guide/embedding.md, large data',
    check: 'stream',
    seed: 384,
  },
  {
    name: 'a stream whose writer gives up ends without an error',
    file: 'node/transport/member-streams.ts',
    find: '    if (!this.#hasEnded || reason !== CLOSED || isWriting) this.lose(reason)\n',
    replace: '    if (!this.#hasEnded || reason !== CLOSED || isWriting) this.push(null)\n',
    breaks: 'docs/guide/embedding.md, large data',
    check: 'stream',
    seed: 272,
  },
  {
    name: 'a node that leaves stops without an answer to its request',
    file: 'node/runtime/admission.ts',
    find: '    if (newest != null) this.#parts.ownRemoval.committed(newest)\n',
    replace: '',
    breaks: 'docs/internals/membership.md, by hand',
    check: 'leave',
    seed: 142,
  },
]
