/** docs/reference/monitoring.md: alarms, log events and the fields of the status. */
import * as ts from 'typescript/unstable/ast'
import type { RaftEvent } from '../../node/raft/ready.ts'
import { replicaEventOf } from '../../node/replica/replica-effects.ts'
import { KIND_OF } from '../../node/runtime/monitors/alarms.ts'
import { ALARMS } from './alarms.ts'
import { declared } from './declarations.ts'
import { LOG_EVENTS } from './log-events.ts'
import { code, mismatches, type Page, prose, table } from './markdown.ts'
import { present, type Source } from './source.ts'

interface Logged {
  readonly level: string
  readonly event: string
}

const LEVELS = ['debug', 'info', 'warn', 'error']

function pairs(levels: readonly string[], events: readonly string[]): Logged[] {
  return events.flatMap((event) => levels.map((level) => ({ level, event })))
}

/**
 * While the cluster forms, a notice of the level `alarm` is an alarm, and any other the event
 * `founding.<kind>`.
 */
function foundingNotices(source: Source): Logged[] {
  const given = source
    .callsOf(/#notify$|^condition$/)
    .flatMap(([level, kind]) => pairs(source.stringsOf(level), source.stringsOf(kind)))
  const built = source.nodes
    .filter(ts.isObjectLiteralExpression)
    .filter((node) => /^\{\s*level: '\w+',\s*kind: '/.test(node.getText()))
    .flatMap((node) => pairs(source.stringsOf(node, 'level'), source.stringsOf(node, 'kind')))
  return [...given, ...built]
}

/** The replica decides the name and level of each event of the Raft core, so ask it. */
function coreEvents(source: Source): Logged[] {
  const [alias] = source.declarationsOf(
    present(source.exportsOf('node/raft/ready.ts').get('RaftEvent'), 'RaftEvent'),
  )
  return source
    .stringsOf(alias, 'type')
    .map((type) => replicaEventOf({ type } as RaftEvent, () => null))
}

function logEvents(source: Source): Logged[] {
  const strings = (node: ts.Node | undefined): string[] => source.stringsOf(node)
  return [
    ...source.callsOf(/\b(log|note)$/).flatMap(([first, second]) => {
      const levels = strings(first).filter((one) => LEVELS.includes(one))
      if (levels.length > 0) return pairs(levels, strings(second))
      // The transport names no level: all its events are for debugging.
      return pairs(
        ['debug'],
        strings(first).filter((one) => one.includes('.')),
      )
    }),
    ...source
      .callsOf(/\.event$/)
      .flatMap(([event, level]) => pairs(strings(level), strings(event))),
    // The failures of snapshots.
    ...source.callsOf(/#failed$/).flatMap(([, event]) =>
      pairs(
        ['warn'],
        strings(event).filter((one) => one.startsWith('snapshot.')),
      ),
    ),
    ...coreEvents(source),
    ...foundingNotices(source)
      .filter(({ level }) => level !== 'alarm')
      .map(({ level, event }) => ({ level, event: `founding.${event}` })),
  ]
}

function alarmKinds(source: Source): string[] {
  return [
    ...source.callsOf(/\braise$|\.show$/).flatMap(([kind]) => source.stringsOf(kind)),
    ...foundingNotices(source).flatMap(({ level, event }) => (level === 'alarm' ? [event] : [])),
    ...Object.values(KIND_OF),
  ]
}

/** `NodeStatus` and the types in it. */
function statusBlocks(source: Source): string[] {
  const types = new Set([
    present(source.exportsOf('protocol/status.ts').get('NodeStatus'), 'NodeStatus'),
  ])
  const blocks: string[] = []
  // The loop also visits what it adds.
  for (const symbol of types) {
    for (const node of source.declarationsOf(symbol)) {
      const { name, signature, docstring, members, mentions } = declared(source, node)
      for (const one of [...mentions, ...members.flatMap((member) => member.mentions)])
        types.add(one)
      const rows = members.map((member) => [code(member.signature), member.docstring])
      const isPlain = signature === `interface ${name}`
      blocks.push(
        `### ${name}`,
        isPlain ? '' : code(signature),
        prose(docstring),
        table(['field', 'meaning'], rows),
      )
    }
  }
  return blocks
}

export function monitoringPage(source: Source): Page {
  const logged = logEvents(source)
  const levelsOf = (name: string): string[] =>
    LEVELS.filter((one) => logged.some(({ level, event }) => level === one && event === name))
  return {
    title: 'Alarms, log events and status',
    blocks: [
      '## Alarms',
      "An alarm stands in the node's status while its cause lasts, is logged as `alarm.raised`, and is the " +
        '[metric](../operating/metrics.md) `raft_p2p_server_alarm`. `raft-p2p status` prints what to do; ' +
        'see also [Troubleshooting](../operating/troubleshooting.md).',
      table(
        ['kind', 'meaning'],
        Object.entries(ALARMS).map(([kind, meaning]) => [code(kind), meaning]),
      ),
      '## Log events',
      'A node logs to stderr. With `--log json` each line is an object with `time`, `level`, `event`, `node`, `clusterId` and `term`, ' +
        "followed by the event's own fields. The names of events and fields are stable.",
      table(
        ['event', 'level', 'meaning'],
        Object.entries(LOG_EVENTS).map(([event, meaning]) => [
          code(event),
          levelsOf(event).join(' or '),
          meaning,
        ]),
      ),
      '## Status fields',
      '`GET /v1/status`, `raft-p2p status --json` and the method `status` of a client or a node give a `NodeStatus`.',
      ...statusBlocks(source),
    ],
    problems: [
      ...mismatches(alarmKinds(source), ALARMS, 'scripts/reference/alarms.ts'),
      ...mismatches(
        logged.map(({ event }) => event),
        LOG_EVENTS,
        'scripts/reference/log-events.ts',
      ),
    ],
  }
}
