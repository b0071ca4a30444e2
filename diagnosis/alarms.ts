/** Findings from the alarms of all members. An alarm of an unknown kind is shown as it is. */

import { advice, locally, onCluster, onMachine, onMember, type Text } from '../base/pure/advice.ts'
import { receivedText } from '../protocol/advice.ts'
import type { Alarm, NodeStatus } from '../protocol/status.ts'
import {
  type Finding,
  finding,
  listed,
  memberOf,
  nodeWords,
  rejoinCommand,
  type Step,
  step,
} from './finding.ts'
import { flappingAdvice } from './flapping.ts'
import { DISK_ALARMS, freeSpaceSteps } from './hosts.ts'
import { type AlarmKind, specOf } from './kinds.ts'
import { CAUSES, isUnlinked, leaderElsewhere, missingLink } from './links.ts'
import { absenceText, recoverSteps } from './lost-disks.ts'
import { fullStateAdvice } from './memory.ts'
import {
  liesElsewhere,
  offlineText,
  overdueOf,
  reachSteps,
  reconnectStep,
  unreachedOf,
  unreachedProblem,
} from './reach.ts'
import { knownStartSteps } from './starting.ts'

/**
 * The alarm kinds that are left out when members' reports are available, because links.ts then
 * makes better findings.
 */
const OF_LINKS: readonly string[] = ['voter-lost', 'voter-unreachable']

interface Raised extends Alarm {
  /** The name of the member that raised the alarm. */
  readonly name: string
}

export function alarmFindings(status: NodeStatus): Finding[] {
  const { reports = [], memberId } = status
  const explained = reports.length === 0 ? [] : [...DISK_ALARMS, ...OF_LINKS]
  if (isUnlinked(status)) explained.push('clone', 'unreachable')
  const elsewhere = reports.flatMap((report) => {
    const { name, isOftenAway } = memberOf(status, report.memberId) ?? {}
    if (name === undefined || report.memberId === memberId) return []
    const shown = report.alarms.filter(
      ({ kind }) => !specOf(kind).isOutage && !(isOftenAway && specOf(kind).check === 'links'),
    )
    return shown.map((alarm) => ({ ...alarm, name }))
  })
  const all = [...status.alarms.map((alarm) => ({ ...alarm, name: status.name })), ...elsewhere]
  return all
    .filter(({ kind }) => !explained.includes(kind))
    .filter(
      (alarm) => specOf(alarm.kind).alarm !== 'cluster' || alarm === clearest(all, alarm.kind),
    )
    .map((alarm) => findingOf(status, alarm))
}

/**
 * Picks the alarm to show among those of one kind: the first whose text has a peer's URL, or else
 * the first.
 */
function clearest(all: readonly Raised[], kind: string): Raised | undefined {
  const alike = all.filter((alarm) => alarm.kind === kind)
  return alike.find(({ detail }) => detail.includes('://')) ?? alike[0]
}

function findingOf(status: NodeStatus, alarm: Raised): Finding {
  const { name, since } = alarm
  const kind = alarm.kind as AlarmKind
  const detail = /[.>]$/.test(alarm.detail) ? alarm.detail : `${alarm.detail}.`
  const text = detailOf({ ...alarm, detail })
  const usual =
    specOf(kind).alarm === 'cluster'
      ? { problem: text }
      : { problem: advice`On ${name}: ${text}`, members: [name] }
  return finding(kind, { since, ...usual, ...ADVICE.get(kind)?.(status, { ...alarm, detail }) })
}

function detailOf({ detail, commands }: Alarm): Text {
  return receivedText(detail, commands)
}

export const ADD_VOTER: readonly Step[] = [
  step('On a member, print an invitation', onMember('invite')),
  step('On each new machine, paste the line that it prints'),
]

const ONE_VOTER = step(
  'Or let only the leader vote, so that the other machine may be off',
  onCluster('config set max-voters=1'),
)

type Advised = Partial<Pick<Finding, 'members' | 'steps'> & { problem: Text }>
type Adviser = (status: NodeStatus, alarm: Raised) => Advised

/** The remedy for each kind of alarm. An alarm without an entry has its remedy in its own text. */
const ADVICE: ReadonlyMap<string, Adviser> = new Map(
  Object.entries<Adviser>({
    'no-quorum': (status) => cutOff(status) ?? quorumLost(status),
    'no-leader': (status) =>
      cutOff(status) ?? {
        steps: [
          step(
            'Fix the other findings first. Then check each voter',
            onMachine('a member', 'doctor'),
          ),
        ],
      },
    unreachable,
    'link-flapping': (_, { name, detail }) => flappingAdvice(name, detail),
    snapshot: (status, { name, detail }) => {
      if (!detail.startsWith('No room on the disk')) return {}
      const report = status.reports?.find((one) => memberOf(status, one.memberId)?.name === name)
      return { steps: freeSpaceSteps(name, report?.directory) }
    },
    clone: copied,
    'refused-copy': (status, { name }) => ({
      problem:
        `The members refuse this process of ${name}: another one has taken part with its identity ` +
        'since this data directory was copied. This directory may lack acknowledged writes.',
      steps: [retireCopy(name === status.name ? nodeWords(status, name) : undefined), NAME_COPY],
    }),
    'second-cluster': (_, { name, detail }) => ({
      problem:
        `Two clusters run on this topic. ${name} reports: ${detail} ` +
        'They never merge, and a client may write to either.',
      steps: [
        step(
          'Keep the cluster with the data that your programs need. The other one loses its keys',
        ),
        step(
          'Stop the clients of the other one. Then back it up, on one of its members',
          locally('snapshot save <file> --data <its directory>'),
        ),
        step('On a member of the cluster to keep', onMachine('a member', 'invite')),
        step(
          'On each machine of the other one, stop the node',
          locally('stop --data <its directory>'),
        ),
        step('Then archive its data', rejoinCommand('--data <its directory>')),
        step(
          'Then paste there the line that `invite` has printed, and add the flags of that node, such as --data or --name',
        ),
      ],
    }),
    certificate: (_, { name }) => ({
      steps: [
        step(
          `On ${name}, renew the files of --tls-cert and --tls-key, for example with`,
          'certbot renew',
        ),
      ],
    }),
    'visitors-refused': (_, { name, detail }) => ({
      steps: [
        step('Each address keeps an equal share. If this one is hostile, block it in the firewall'),
        step(
          detail.includes('other members')
            ? `For more room, start ${name} or further members with --functions`
            : `For more room, raise the limit of open files on ${name}, or spread the visitors over more machines`,
        ),
      ],
    }),
    'assets-exposed': () => ({
      steps: [
        step(
          'Deploy each of these apps again, which leaves such files out. To keep one, add a line !NAME to its .assetsignore',
        ),
        step('Replace the secrets that these files hold, because visitors may have read them'),
      ],
    }),
    'function-down': (_, { detail }) => ({
      steps: [
        ...(detail.match(/(?<=The function )[a-z\d-]+(?= may have missed)/g) ?? []).map((name) =>
          step(
            `Let ${name} catch up with its watched keys, and then end this warning`,
            onCluster(`del functions/${name}/missed`),
          ),
        ),
        ...(functionsIn(detail).length === 0 && detail.includes(' may have missed')
          ? []
          : [
              step('Remove the cause. The function then recovers, and this finding ends by itself'),
            ]),
        ...functionsIn(detail).map((name) =>
          step(`See the errors of ${name}`, onCluster(`functions logs ${name}`)),
        ),
      ],
    }),
    'alerts-failing': () => ({
      steps: [
        step(
          'The message is repeated by itself. If the address has changed',
          onCluster('alerts set <url>'),
        ),
      ],
    }),
    'restored-copy': (status, { detail }) => {
      const name = memberOf(status, Number(/^Member (\d+)/.exec(detail)?.[1]))?.name
      const words = name === undefined ? '<name>' : nodeWords(status, name)
      return {
        steps: [
          step(
            `On ${name ?? 'that member'}, archive the data, and start the node as before`,
            rejoinCommand(words),
          ),
          step(
            'It enters as a new member. Then see how to replace the old one',
            onCluster('status'),
          ),
        ],
      }
    },
    // Members whose state is correct raise this alarm too. They must not be told to archive their
    // data.
    divergence: (status, { name, detail }) => ({
      steps: [
        detail.includes('see the alarm there')
          ? step(
              'On the member whose state differs, see the remedy',
              onMachine('that member', 'status'),
            )
          : step(
              'On the member whose state differs, archive the data, and start the node as before',
              rejoinCommand(
                detail.startsWith('the state of this node') ? nodeWords(status, name) : '<name>',
              ),
            ),
      ],
    }),
    quota: fullStateAdvice,
    'limit-state': fullStateAdvice,
    'even-voters': ({ members }) => ({
      steps:
        members.filter(({ role }) => role === 'voter').length === 2
          ? [...ADD_VOTER, ONE_VOTER]
          : ADD_VOTER,
    }),
    'applicants-waiting': () => ({
      steps: [
        step(
          'On the machine that you want to admit, print its key',
          onMachine('the new machine', 'key'),
        ),
        step('On a member', onMachine('a member', 'members add <whole key>')),
      ],
    }),
  } satisfies Partial<Record<AlarmKind, Adviser>>),
)

/**
 * Returns the names of the failing apps in an alarm's text, which functions/host/problems.ts
 * writes.
 */
function functionsIn(detail: string): string[] {
  return [...new Set(detail.match(/(?<=The function )[a-z\d-]+(?= does not run| keeps failing)/g))]
}

/**
 * Returns the step that retires a node which runs on a copied data directory. It selects the node
 * by `--data`, because the original has the same name. Only the copy knows that directory, so other
 * nodes print a placeholder.
 */
function retireCopy(words = ''): Step {
  return step(
    'On the machine of the copy, stop it and archive the copied data',
    rejoinCommand(words.includes('--data') ? words : '--data <its directory>'),
  )
}

const NAME_COPY = step(
  'To make that machine a member, start its node again with a --name of its own',
)

function copied(status: NodeStatus, { name, detail }: Raised): Advised {
  // The original and the copy both raise this alarm. The members refuse the copy, so if this node
  // has no direct link, it may be the copy.
  if (!status.members.some(({ link }) => link === 'direct')) {
    return {
      problem: `The data directory of ${name} was copied, and this process may be the copy.`,
      steps: [
        step(
          'Another member tells which process it refuses. Ask there',
          onMachine('a member', 'status'),
        ),
        retireCopy(),
      ],
    }
  }
  return {
    problem:
      `A node was started from a copy of a data directory. ${name} reports: ${detail} ` +
      'The members refuse that copy. This finding ends a minute after the copy has stopped.',
    steps: [retireCopy(), NAME_COPY],
  }
}

/**
 * Returns the advice for the alarm `unreachable`, if this node raised it. Another member's alarm
 * already has the remedy in its text.
 */
function unreachable(status: NodeStatus, alarm: Raised): Advised {
  const { name, network } = status
  const others = overdueOf(status)
  // Another member's report may have truncated the text in the middle of a command, so drop the
  // commands, and refer to that member.
  if (alarm.name !== name && alarm.detail.includes('`')) {
    return {
      problem: alarm.detail.replace(/(relays between them\.).*/, '$1'),
      steps: [
        step(`On ${alarm.name}, see the commands for its network`, onMachine(alarm.name, 'status')),
      ],
    }
  }
  if (alarm.name !== name || network === undefined || others.length === 0) return {}
  return {
    problem: unreachedProblem({ name, network }, others),
    steps: reachSteps({ name, network }, others, status.clusterId !== null),
  }
}

/**
 * Returns the advice for a node that is cut off from a leader which others still follow, and null
 * otherwise.
 */
function cutOff(status: NodeStatus): Advised | null {
  const leader = memberOf(status, leaderElsewhere(status))
  if (leader === undefined) return null
  return {
    members: [status.name],
    problem: `${leader.name} leads, but ${status.name} does not hear it, and takes no writes.`,
    steps: [step(`Look at the cluster on ${leader.name}`, onMachine(leader.name, 'status'))],
  }
}

function quorumLost(status: NodeStatus): Advised {
  const { name, members, alarms, lostQuorum: lost } = status
  if (isUnlinked(status)) {
    return { problem: `${name} has no links, and takes no writes.` }
  }
  if (lost?.isFinal === true) {
    const problem = `The quorum is lost, and no node can be admitted. ${absenceText(lost)}`
    return { members: lost.lostDisks, problem, steps: recoverSteps(status, lost) }
  }
  const missing = members.filter(({ role, link }) => role === 'voter' && link === 'down')
  const names = listed(lost?.missing ?? missing.map((member) => member.name))
  if (names === '') return {}
  const absence = lost === undefined ? `Missing: ${names}.` : absenceText(lost)
  const problem = `The quorum is lost: ${name} reaches too few voters to write. ${absence}`
  const ask = step(
    `If they run, ${name} is cut off. Ask on another machine`,
    onMachine('a member', 'status'),
  )
  // These alarms suggest that the missing voters are running but refuse this node. `recover` is not
  // advised, because it would split the cluster.
  if (alarms.some(({ kind }) => ['clone', 'second-cluster', 'version'].includes(kind))) {
    return { problem, steps: [ask] }
  }
  if (missing.some((member) => unreachedOf(status, member)?.isRunning)) {
    // A member that has stopped may have been the relay for the others.
    const silent = missing.filter((member) => !unreachedOf(status, member)?.isRunning)
    const first =
      silent.length > 0
        ? `Bring ${listed(silent.map((one) => one.name))} back. Or restore`
        : 'Restore'
    const link = step(`${first} the links (see below). Then writes work again, and none is lost`)
    return { problem, steps: [link, ask] }
  }
  const recover = step(
    'Only if the missing machines are destroyed: stop all nodes, and make a new cluster from ' +
      'the survivor with the longest log. Writes that only the others had are lost',
    locally(`recover ${lost?.survivor ? nodeWords(status, lost.survivor) : '<name>'}`),
  )
  const back = [
    step(`Bring ${names} back. Then writes work again, and none is lost`),
    ...knownStartSteps(status, missing),
  ]
  const dials = new Set(missing.map((to) => missingLink(status, { from: status, to })?.dial))
  if (dials.size === 1 && dials.has('refused'))
    return { problem: `${problem} ${CAUSES.refused}`, steps: [...back, recover] }
  const areElsewhere = missing.every((member) => liesElsewhere(status, member))
  if (status.network?.isOffline) {
    // This node cannot reach the internet, but that may not be the cause. A cluster on one LAN
    // needs no internet, and after a restart this node does not know where the members are.
    const orBack = step(`If the cluster is on one network, bring ${names} back instead`)
    return {
      problem: `${problem} ${offlineText(name)}`,
      steps: [reconnectStep(name), ...(areElsewhere ? [] : [orBack])],
    }
  }
  // If the missing members are in other locations, the DHT answers this node, so it is not the one
  // that is cut off. Asking on another machine would not help then.
  return { problem, steps: [...back, ...(areElsewhere ? [] : [ask]), recover] }
}
