/** Planted bugs of the transport: the carrier cluster finds them (carriers/carrier-cluster.ts). */
import type { PlantedBug } from './planted-bugs.ts'

const breaks = 'docs/internals/links.md'

export const CARRIER_BUGS: readonly PlantedBug[] = [
  {
    name: 'carriers: no node offers to relay',
    file: 'node/transport/relay/relaying.ts',
    find: 'if (limits.relayBytesPerSecond === 0) return',
    replace: 'if (limits.relayBytesPerSecond >= 0) return',
    breaks,
    check: 'carrier',
    seed: 92,
  },
  {
    name: 'carriers: a node that reaches itself at a private address reports wrong-key',
    file: 'node/transport/links/link-table.ts',
    find: 'if (!isStray && this.#isNewRefusal(link, reason))',
    replace: 'if (this.#isNewRefusal(link, reason))',
    breaks,
    check: 'refusal',
    seed: 92,
  },
  {
    name: 'carriers: a relayed link is never replaced by a direct one',
    file: 'node/transport/carriers/dialer.ts',
    find: '!this.#options.isLinkedDirectly(key)',
    replace: '!this.#options.isLinked(key)',
    breaks,
    check: 'carrier',
    seed: 92,
  },
  {
    name: 'carriers: frames on the new link overtake those on the old one',
    file: 'node/transport/links/link-table.ts',
    find: '    to.hold()\n',
    replace: '',
    breaks,
    check: 'stream',
    seed: 55,
  },
  {
    name: 'carriers: a link closes before the other end has left it',
    file: 'node/transport/links/link-exit.ts',
    find: "this.#unanswered.size === 0 && this.#heard.has('done')",
    replace: "this.#heard.has('bulk')",
    breaks,
    check: 'move',
    seed: 92,
  },
  {
    name: 'carriers: a move resets member streams',
    file: 'node/runtime/runtime.ts',
    find: "    if (reason === 'moved') return\n",
    replace: '',
    breaks,
    check: 'stream',
    seed: 92,
  },
  {
    name: 'carriers: the loss of a relay starts an election',
    file: 'node/transport/links/link-table.ts',
    find: "isDoubtful ? 'relay-lost' : reason",
    replace: 'isDoubtful ? reason : reason',
    breaks: 'rule 17',
    check: 'election',
    seed: 55,
  },
  {
    name: 'carriers: a relay hides the end of the leader',
    file: 'node/transport/relay/relaying.ts',
    find: 'isLast && GONE.has(reason)',
    replace: 'false',
    breaks,
    check: 'failover',
    seed: 55,
  },
]
