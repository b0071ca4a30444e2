/**
 * A cluster as a ring: nodes with role, term and votes, the links between them, and messages on
 * their way. It only draws its props, and depends on no data source. A screen reader gets the facts
 * as a list.
 */
import type { NodeStatus } from '../protocol/status.ts'
import './ring.css'

export interface RingNode {
  /** Unique in the ring. Links, votes and messages name nodes by it. */
  readonly id: string
  readonly name: string
  readonly role: NodeStatus['role'] | 'down'
  /** Null when it is not known. */
  readonly term: number | null
  /** The id of the node that got this node's vote in its term. */
  readonly votedFor?: string | null
  /** A few words beside the role: `frozen`, `lag 12`. */
  readonly note?: string | null
  /** Whether the process is suspended. */
  readonly isFrozen?: boolean
}

export interface RingLink {
  readonly from: string
  readonly to: string
  /** `oneWay`: messages pass only from `from` to `to`. */
  readonly state: 'up' | 'slow' | 'oneWay' | 'down'
}

export interface RingMessage {
  readonly from: string
  readonly to: string
  readonly kind: 'vote' | 'entries' | 'heartbeat' | 'snapshot' | 'refusal' | 'other'
  readonly isReply: boolean
  /** From 0 at the sender to 1 at the receiver. */
  readonly progress: number
}

export interface RingProps {
  readonly nodes: readonly RingNode[]
  /** A pair of nodes without a link gets no line. */
  readonly links: readonly RingLink[]
  readonly messages?: readonly RingMessage[]
  readonly selected?: string | null
  /** Makes each node a button. */
  readonly onSelect?: (id: string) => void
}

/** A position, in percent of the ring's width. */
interface Point {
  readonly x: number
  readonly y: number
}

const RADIUS = 35
/** Messages keep to the right of their link, so that requests and replies do not overlap. */
const LANE = 1.3

export const ROLE_WORDS: Readonly<Record<RingNode['role'], string>> = {
  leader: 'leader',
  follower: 'follower',
  preCandidate: 'pre-candidate',
  candidate: 'candidate',
  learner: 'stand-by',
  blank: 'blank',
  down: 'down',
}

export function Ring(props: RingProps) {
  const { nodes, links, messages = [] } = props
  const places = new Map(nodes.map(({ id }, at) => [id, placeOf(at, nodes.length)]))
  const nodeSize = Math.min(17, 130 / nodes.length)
  const leaders = nodes.filter(({ role }) => role === 'leader').map(({ id }) => id)
  return (
    <div class="ring" data-long={hasLongNames(nodes)} style={{ '--node-size': `${nodeSize}cqw` }}>
      <svg viewBox="0 0 100 100" aria-hidden="true">
        <circle class="ring-orbit" cx="50" cy="50" r={RADIUS} />
        {links.map((link) => {
          const from = places.get(link.from)
          const to = places.get(link.to)
          const isOfLeader = leaders.includes(link.from) || leaders.includes(link.to)
          return from && to && <Link {...{ from, to, isOfLeader }} state={link.state} />
        })}
        {messages.map((message) => {
          const from = places.get(message.from)
          const to = places.get(message.to)
          return from && to && <Message {...{ from, to, message }} margin={nodeSize / 2} />
        })}
      </svg>
      <ul aria-label="Nodes">
        {nodes.map((node, at) => (
          <Node key={node.id} node={node} place={placeOf(at, nodes.length)} ring={props} />
        ))}
      </ul>
    </div>
  )
}

/**
 * Whether any name is too long for a node's circle. All names are then drawn beside their circles.
 */
function hasLongNames(nodes: readonly RingNode[]): boolean {
  return nodes.some(({ name }) => name.length > 5)
}

function placeOf(position: number, count: number): Point {
  const angle = (2 * Math.PI * position) / count
  const radius = count === 1 ? 0 : RADIUS
  return { x: 50 + radius * Math.sin(angle), y: 50 - radius * Math.cos(angle) }
}

/** Puts the origin at `from`, and `to` on the x axis. */
function axis(from: Point, to: Point): { transform: string; length: number } {
  const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI
  const length = Math.hypot(to.x - from.x, to.y - from.y)
  return { transform: `translate(${from.x} ${from.y}) rotate(${degrees})`, length }
}

function Link(props: { from: Point; to: Point; state: RingLink['state']; isOfLeader: boolean }) {
  const { transform, length } = axis(props.from, props.to)
  return (
    <g
      class="ring-link"
      data-state={props.state}
      data-leader={props.isOfLeader}
      transform={transform}
    >
      <line x2={length} />
      {props.state === 'down' && <path d={`M${length / 2 - 1} -1l2 2m0 -2l-2 2`} />}
      {props.state === 'oneWay' && <path d={`M${length / 2 - 1} -1.4l2 1.4l-2 1.4`} />}
    </g>
  )
}

function Message(props: { from: Point; to: Point; message: RingMessage; margin: number }) {
  const { kind, isReply, progress } = props.message
  const { transform, length } = axis(props.from, props.to)
  const x = props.margin + progress * (length - 2 * props.margin)
  const radius = kind === 'heartbeat' || kind === 'other' ? 0.7 : isReply ? 1 : 1.3
  return (
    <g class="ring-message" data-kind={kind} data-reply={isReply} transform={transform}>
      <path d={`M${x} ${LANE - radius}v${2 * radius}L${x - 5 * radius} ${LANE}z`} />
      <circle cx={x} cy={LANE} r={radius} />
    </g>
  )
}

function Node({ node, place, ring }: { node: RingNode; place: Point; ring: RingProps }) {
  const { onSelect } = ring
  const voters = ring.nodes.filter(
    ({ votedFor, term }) => votedFor === node.id && term === node.term,
  )
  const face = (
    <>
      {!hasLongNames(ring.nodes) && <b>{node.name}</b>}{' '}
      {node.term !== null && <small>term {node.term}</small>}
      <span class="ring-votes">
        {voters.map(({ id }) => (
          <i key={id} />
        ))}
      </span>
    </>
  )
  return (
    <li
      class="ring-node"
      data-role={node.role}
      data-frozen={node.isFrozen}
      data-above={place.y < 45}
      style={{ left: `${place.x}%`, top: `${place.y}%` }}
    >
      {onSelect === undefined ? (
        <span class="ring-face">{face}</span>
      ) : (
        <button
          type="button"
          class="ring-face"
          aria-current={ring.selected === node.id}
          onClick={() => onSelect(node.id)}
        >
          {face}
        </button>
      )}
      <span class="ring-role">
        {hasLongNames(ring.nodes) && <b>{node.name} </b>}
        {ROLE_WORDS[node.role]} {node.note && <em>{node.note}</em>}
      </span>
      <span class="spoken">{votesAndLinks(node, ring)}</span>
    </li>
  )
}

function votesAndLinks(node: RingNode, { nodes, links }: RingProps): string {
  const nameOf = (id: string): string => nodes.find((other) => other.id === id)?.name ?? id
  const faults = links
    .filter(({ from, to, state }) => state !== 'up' && (from === node.id || to === node.id))
    .map(({ from, to, state }) =>
      state === 'oneWay'
        ? `${nameOf(to)} cannot reach ${nameOf(from)}.`
        : `The link to ${nameOf(from === node.id ? to : from)} is ${state}.`,
    )
  return [...(node.votedFor ? [`Voted for ${nameOf(node.votedFor)}.`] : []), ...faults].join(' ')
}
