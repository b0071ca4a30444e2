/**
 * The newest entries of each log as a row, drawn as in the Raft paper: the term above the command.
 */
import { signal } from '@preact/signals'
import { unreachable } from '../../base/pure/assert.ts'
import { decodeConfigurationRecord } from '../../node/raft/configuration.ts'
import type { Entry } from '../../node/raft/types.ts'
import { readCommandBatch } from '../../node/state/command-batch.ts'
import type { StageNode } from '../../node/testing/scenario/stage-node.ts'
import { decodeCommand } from '../../protocol/protocol.ts'
import type { Props } from './player.ts'

const CELL_PX = 41
/**
 * The width reserved for the columns of the node's name and of x, the counter that the simulated
 * clients increment.
 */
const MARGINS_PX = 70
/** Terms that follow each other get hues far apart. */
const HUES = [20, 215, 266, 168, 65, 320]

const columns = signal(6)
const widthWatch = new ResizeObserver(([seen]) => {
  columns.value = Math.max(1, Math.floor(((seen?.contentRect.width ?? 0) - MARGINS_PX) / CELL_PX))
})

function watchWidth(element: Element | null): void {
  if (element !== null) widthWatch.observe(element)
}

export function Logs({ player }: Props) {
  const { nodes } = player.stage
  const firstIndex = Math.max(1, ...nodes.map(({ lastIndex }) => lastIndex - columns.value + 1))
  const indexes = Array.from({ length: columns.value }, (_, place) => firstIndex + place)
  return (
    <section class="card logs" ref={watchWidth}>
      <div class="heading">
        <h2 id="logs">Logs</h2>
        <p class="legend" aria-hidden="true">
          <span>number: term</span>
          {['in memory', 'on disk', 'committed'].map((state) => (
            <span key={state}>
              <i class="entry" data-state={state} />
              {state}
            </span>
          ))}
        </p>
      </div>
      <table aria-labelledby="logs">
        <thead>
          <tr>
            <th scope="col">
              <span class="spoken">node</span>
            </th>
            {indexes.map((index) => (
              <th scope="col" key={index}>
                {index}
              </th>
            ))}
            <th scope="col">x</th>
          </tr>
        </thead>
        <tbody>
          {nodes.map((node) => (
            <tr key={node.name} data-role={node.role}>
              <th scope="row">{node.name}</th>
              {cells(node, indexes)}
              <td class="counter">{node.counter ?? '–'}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

function cells(node: StageNode, indexes: readonly number[]) {
  const { lastIndex, baseIndex } = node
  if (indexes.every((index) => index > lastIndex)) {
    return (
      <td colSpan={indexes.length}>
        <div class="entry behind">
          {lastIndex === 0 ? 'empty' : `← ends with entry ${lastIndex}`}
        </div>
      </td>
    )
  }
  const covered = indexes.filter((index) => index <= baseIndex).length
  return [
    covered > 0 && (
      <td key="snapshot" colSpan={covered}>
        <div class="entry snapshot">{covered > 1 ? 'snapshot' : 'snap'}</div>
      </td>
    ),
    ...indexes.slice(covered).map((index) => <td key={index}>{cell(node, index)}</td>),
  ]
}

function cell(node: StageNode, index: number) {
  const entry = node.entryAt(index)
  if (entry === null) return <div class="entry" />
  const state =
    index > node.stableIndex ? 'in memory' : index > node.commitIndex ? 'on disk' : 'committed'
  const [short, long] = contentOf(entry)
  const label = `Term ${entry.term}: ${long}; ${state}`
  return (
    <div
      class="entry"
      role="img"
      aria-label={label}
      title={label}
      data-state={state}
      style={{ '--hue': HUES[entry.term % HUES.length] }}
    >
      <b>{entry.term}</b>
      {short}
    </div>
  )
}

function contentOf({ kind, payload }: Entry): [short: string, long: string] {
  switch (kind) {
    case 'noop':
      return ['no-op', 'the first entry of a leader']
    case 'time':
      return ['time', 'the time by which sessions expire']
    case 'configuration': {
      const { voters = [], votersOutgoing = [] } =
        decodeConfigurationRecord(payload)?.configuration ?? {}
      if (votersOutgoing.length === 0)
        return [`C${voters.length}`, `a configuration of ${voters.length} voters`]
      return [`C${votersOutgoing.length},${voters.length}`, 'a joint configuration']
    }
    case 'command': {
      const adds = readCommandBatch(payload).filter(
        (bytes) => decodeCommand(bytes).kind === 'operation',
      ).length
      return adds === 0
        ? ['open', 'clients open sessions']
        : [`x+${adds}`, `add ${adds} to x, unless it is a repeat`]
    }
    default:
      return unreachable(kind)
  }
}
