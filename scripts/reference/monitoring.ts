/** docs/reference/monitoring.md: findings, log events and the fields of the status. */
import * as ts from 'typescript/ast'
import { KINDS, specOf } from '../../diagnosis/kinds.ts'
import type { RaftEvent } from '../../node/raft/ready.ts'
import { replicaEventOf } from '../../node/replica/replica-effects.ts'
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

function findingBlocks(): string[] {
  const rows = Object.keys(KINDS).map((kind) => {
    const { severities, alarm, meaning } = specOf(kind)
    return [code(kind), severities.join(', '), alarm === undefined ? '' : 'yes', meaning]
  })
  return [
    '## Findings',
    'A finding is a problem or a notable condition of the cluster, and lasts as long as its cause. `raft-p2p status` and the dashboard show it with its remedy. It is also in ' +
      '`status --json`, and in the [metric](../operating/metrics.md) `raft_p2p_finding`. ' +
      '[Troubleshooting](../operating/troubleshooting.md) covers the faults that `status` cannot report.',
    '`critical` means that writes fail or data is in danger, and `warning` that you should act soon. Both make the cluster ' +
      'degraded, and go to the [webhook](../guide/production.md#4-alerts). A `notice` is only for your information. If a finding can have several severities, the usual one is listed first.',
    'The column *alarm* says whether the finding is an [alarm](#alarms). Names such as `max-state` are [cluster settings](configuration.md#cluster-settings). A *target* is the folder or bucket that holds [backups](../operating/backups.md), and the *scheduled target* is the one of `backup schedule`. A *run* makes one backup. A *function* is a deployed [app](../guide/workers.md). A [named user](../guide/users.md) has a token of its own, and its *grants* say which keys and buckets it may use. A [zone](../operating/storage.md#zones) is a group of members that may fail together, such as those in one home.',
    table(['kind', 'severity', 'alarm', 'meaning'], rows),
    '## Alarms',
    "An alarm is a finding that a node detects by itself. Alarms also appear in the field `alarms` of that node's status, " +
      'are logged as `alarm.raised`, and are the metric `raft_p2p_server_alarm`. The other findings are computed from the status.',
  ]
}

/** `NodeStatus`, `Diagnosis` and the types in them. */
function statusBlocks(source: Source): string[] {
  const types = new Set([
    present(source.exportsOf('protocol/status.ts').get('NodeStatus'), 'NodeStatus'),
    present(source.exportsOf('diagnosis/diagnosis.ts').get('Diagnosis'), 'Diagnosis'),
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
    title: 'Findings, log events and status',
    blocks: [
      ...findingBlocks(),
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
      '`GET /v1/status` and the method `status` of a client or a node give a `NodeStatus`. ' +
        '`raft-p2p status --json` prints one object with its fields and those of a `Diagnosis`.',
      ...statusBlocks(source),
    ],
    problems: mismatches(
      logged.map(({ event }) => event),
      LOG_EVENTS,
      'scripts/reference/log-events.ts',
    ),
  }
}
