/**
 * What happened in a scenario, a sentence for each event. The simulator page and
 * `raft-p2p simulate` show it.
 */
import { unreachable } from '../../../base/pure/assert.ts'
import type { StageNode } from './stage-node.ts'

export interface Line {
  readonly atMs: number
  readonly kind: 'harm' | 'repair' | 'leader' | 'election' | 'node' | 'story'
  readonly text: string
}

/** The events of a node's logger that the journal shows, each with its text. */
const EVENTS: Readonly<Record<string, (fields: Record<string, unknown>) => string>> = {
  'cluster.founded': () => 'writes the first configuration',
  'cluster.joined': () => 'has found the cluster, and waits to be admitted',
  'autopilot.decided': ({ reason }) => `changes the members: ${reason}`,
  'snapshot.saved': ({ index }) => `saves a snapshot up to entry ${index}`,
  'snapshot.installed': ({ index }) => `installs a snapshot up to entry ${index}`,
  'log.torn-tail-cut': () => 'finds a half-written record at the end of its log, and drops it',
  'alarm.raised': ({ kind }) => `raises the alarm ${kind}`,
}

export class Journal {
  readonly lines: Line[] = []
  readonly #nowMs: () => number
  readonly #seen = new Map<StageNode, { role: StageNode['role']; text: string | null }>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  write(kind: Line['kind'], text: string): void {
    this.lines.push({ atMs: this.#nowMs(), kind, text })
  }

  logged(node: StageNode, event: string, fields: object): void {
    const text = EVENTS[event]?.({ ...fields })
    if (text !== undefined) this.write('node', `${node.name} ${text}`)
  }

  /**
   * Writes a line when the node steps down, seeks votes, votes for a candidate, leads, or follows a
   * new leader or term.
   */
  look(node: StageNode, nodes: readonly StageNode[]): void {
    const { role, name } = node
    const before = this.#seen.get(node)
    const text = standing(node, nodes)
    this.#seen.set(node, { role, text })
    if (before?.role === 'leader' && role !== 'leader' && role !== 'down')
      this.write('election', `${name} steps down`)
    if (text === null || text === before?.text) return
    this.write(
      role === 'leader' ? role : node.raft?.leader ? 'node' : 'election',
      `${name} ${text}`,
    )
  }
}

function standing(node: StageNode, nodes: readonly StageNode[]): string | null {
  const { role, term, raft } = node
  switch (role) {
    case 'leader':
      return `leads term ${term}`
    case 'candidate':
      return `asks for votes in term ${term}`
    case 'preCandidate':
      return 'asks whether it could win an election'
    case 'follower':
    case 'learner': {
      const leader = nodes.find(
        (other) => other !== node && raft?.leader && other.raft?.self === raft.leader,
      )
      if (leader !== undefined) return `follows ${leader.name} in term ${term}`
      const chosen = nodes.find((other) => raft?.vote && other.raft?.self === raft.vote)
      return chosen?.role === 'candidate' && chosen.term === term
        ? `votes for ${chosen.name}`
        : null
    }
    case 'blank':
    case 'down':
      return null
    default:
      return unreachable(role)
  }
}

/** Formats a time as in `2.050 s`. */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`
}
