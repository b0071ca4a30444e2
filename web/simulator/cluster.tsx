/** The ring of the simulated cluster, and the buttons that harm or repair the chosen node. */
import { useSignal } from '@preact/signals'
import type { PeerFrame } from '../../node/frames.ts'
import type { RaftMessage } from '../../node/raft/messages.ts'
import { FAULTS, type Verb } from '../../node/testing/scenario/faults.ts'
import { NODES_MAX } from '../../node/testing/scenario/scenario.ts'
import type { Stage } from '../../node/testing/scenario/stage.ts'
import type { StageNode } from '../../node/testing/scenario/stage-node.ts'
import { Ring, type RingLink, type RingMessage, type RingNode } from '../ring.tsx'
import type { Props } from './player.ts'

type Choice = readonly [verb: Verb, label: string, help: string]

/**
 * The alternative actions of each button, such as Freeze and Thaw. A button offers the first one
 * that would change the selected node.
 */
const BUTTONS: readonly (readonly [Choice, ...Choice[]])[] = [
  [
    ['cut', 'Cut power', 'Unsynced data may be lost, and no link closes'],
    ['start', 'Start', 'Start the node from its disk'],
  ],
  [['kill', 'Kill', 'kill -9: the other nodes see the links close']],
  [
    ['freeze', 'Freeze', 'The process stands still'],
    ['thaw', 'Thaw', 'The process goes on'],
  ],
  [
    ['partition', 'Partition', 'Partitioned nodes reach only each other'],
    ['heal', 'Reconnect', 'End the partition for this node'],
  ],
  [
    ['slow', 'Slow disk', 'Each write takes long'],
    ['fast', 'Fast disk', 'Back to the usual speed'],
  ],
  [['wipe', 'Wipe', 'Erase the disk and start again']],
]

/** A message with several frames is drawn as the first of these kinds that it contains. */
const KINDS = ['refusal', 'snapshot', 'vote', 'entries', 'heartbeat', 'other'] as const

const KIND_OF: Partial<Record<(PeerFrame | RaftMessage)['type'], RingMessage['kind']>> = {
  preVote: 'vote',
  preVoteResponse: 'vote',
  requestVote: 'vote',
  voteResponse: 'vote',
  append: 'entries',
  appendResponse: 'entries',
  heartbeat: 'heartbeat',
  heartbeatResponse: 'heartbeat',
  installSnapshot: 'snapshot',
  snapshotPull: 'snapshot',
  snapshotChunk: 'snapshot',
}

export function Cluster({ player }: Props) {
  const { stage } = player
  const chosen = useSignal('n1')
  const node =
    stage.nodes.find(({ name }) => name === chosen.value) ?? (stage.nodes[0] as StageNode)
  return (
    <section class="card cluster">
      <div class="heading">
        <h2>Cluster</h2>
        <button
          type="button"
          disabled={stage.nodes.length >= NODES_MAX}
          onClick={() => player.act({ verb: 'start', target: `n${stage.nodes.length + 1}` })}
        >
          Add a node
        </button>
      </div>
      <Ring
        nodes={stage.nodes.map((one) => ringNode(one, stage))}
        links={ringLinks(stage)}
        messages={ringMessages(stage, player.timeMs.value % 1)}
        selected={node.name}
        onSelect={(name) => {
          chosen.value = name
        }}
      />
      <p class="legend" aria-hidden="true">
        {KINDS.toReversed().map((kind) => (
          <span key={kind}>
            <i class="ring-message dot" data-kind={kind} />
            {kind}
          </span>
        ))}
      </p>
      <fieldset>
        <legend>
          <b>{node.name}</b> <span class="muted">· choose another node in the ring</span>
        </legend>
        {BUTTONS.map((choices) => {
          const choice = choices.find(([verb]) => FAULTS[verb].applies(node, stage))
          const [verb, label, help] = choice ?? choices[0]
          return (
            <button
              type="button"
              key={choices[0][0]}
              class={FAULTS[verb].isHarm ? '' : 'primary'}
              title={help}
              disabled={choice === undefined}
              onClick={() => player.act({ verb, target: node.name })}
            >
              {label}
            </button>
          )
        })}
      </fieldset>
    </section>
  )
}

function ringNode(node: StageNode, { nodes }: Stage): RingNode {
  const { name, role, raft } = node
  return {
    id: name,
    name,
    role,
    term: raft?.term ?? null,
    votedFor: nodes.find((other) => raft?.vote && other.raft?.self === raft.vote)?.name ?? null,
    note: node.isFrozen ? 'frozen' : node.isSlow ? 'slow disk' : null,
    isFrozen: node.isFrozen,
  }
}

function ringLinks(stage: Stage): RingLink[] {
  const up = stage.nodes.filter(({ isUp }) => isUp)
  return up.flatMap((one, place) =>
    up.slice(place + 1).map((other): RingLink => {
      const [from, to] = stage.isCut(one, other) ? [other, one] : [one, other]
      const state = stage.isCut(from, to) ? 'down' : stage.isCut(to, from) ? 'oneWay' : 'up'
      return { from: from.name, to: to.name, state }
    }),
  )
}

function ringMessages(stage: Stage, fractionMs: number): RingMessage[] {
  const nowUs = stage.timeline.nowUs + fractionMs * 1000
  return stage.flights.flatMap(({ from, to, frames, sentUs, dueUs }) => {
    const progress = Math.min(1, (nowUs - sentUs) / (dueUs - sentUs))
    const [look] = frames
      .map(lookOf)
      .sort((one, other) => KINDS.indexOf(one.kind) - KINDS.indexOf(other.kind))
    // A message on a cut link disappears halfway, where the cut is drawn.
    if (look === undefined || (progress > 0.5 && stage.isCut(from, to))) return []
    return { from: from.name, to: to.name, progress, ...look }
  })
}

function lookOf(frame: PeerFrame): Pick<RingMessage, 'kind' | 'isReply'> {
  const message = frame.type === 'raft' ? frame.message : frame
  const isRefusal =
    ('granted' in message && !message.granted) || ('accepted' in message && !message.accepted)
  return {
    kind: isRefusal ? 'refusal' : (KIND_OF[message.type] ?? 'other'),
    isReply: /Response|Reply|Pull/.test(message.type),
  }
}
