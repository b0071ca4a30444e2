/** The diagnosis as a table: what n2 knows of a cluster that n1 leads, and what it must say. */

import { readFileSync, writeFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CommandError, shownFailure } from '../../../base/command-error.ts'
import { plain } from '../../../base/pure/advice.ts'
import { clusterFlagAdder } from '../../../cli/advice.ts'
import { clusterChecks } from '../../../cli/cluster/doctor.ts'
import { checkRuntime } from '../../../cli/cluster/machine-checks.ts'
import { printLeader, showMembers, statusJson } from '../../../cli/cluster/status.ts'
import { statusScreen, topScreen } from '../../../cli/cluster/status-screen.ts'
import type { ShellClient, View } from '../../../cli/output/types.ts'
import { backupText } from '../../../diagnosis/backups.ts'
import { diagnose, withVerdictOf } from '../../../diagnosis/diagnosis.ts'
import { KINDS, specOf } from '../../../diagnosis/kinds.ts'
import { roomText } from '../../../diagnosis/objects.ts'
import { zoneText } from '../../../diagnosis/zone-loss.ts'
import { Meter } from '../../../node/metrics/meter.ts'
import { reportMetrics } from '../../../node/metrics/report.ts'
import { dutyLosses } from '../../../protocol/admin/plans.ts'
import type { Launch } from '../../../protocol/launch.ts'
import { ERROR_CODES } from '../../../protocol/protocol.ts'
import type {
  DialFailure,
  MemberReport,
  MemberStatus,
  NetworkStatus,
  NodeStatus,
  ObjectsStatus,
  UnreachedStatus,
} from '../../../protocol/status.ts'
import { isSender } from '../../../server/alerts/ledger.ts'
import { LocalService } from '../../support/local-service.ts'

type Member = Partial<MemberStatus & MemberReport>
type Situation = Partial<NodeStatus & Record<'n1' | 'n2' | 'n3' | 'n4', Member>>

function statusOf({ n1 = {}, n2 = {}, n3 = {}, n4, ...rest }: Situation): NodeStatus {
  const members = [n1, n2, n3, ...(n4 ? [n4] : [])].map(
    (given, at): MemberStatus & MemberReport => ({
      ...{ memberId: at + 1, nodeId: `${at}`.repeat(64), name: `n${at + 1}`, url: `ws://h${at}` },
      role: at === 3 ? 'learner' : 'voter',
      link: at === 1 ? 'self' : 'direct',
      ...{ isLeader: at === 0, matchIndex: 9, lag: 0, rttMs: 1, appliedIndex: 9, stalledMs: 0 },
      ...{ clockOffsetMs: 0, leaderId: 1, missingLinks: [], alarms: [], fsync: null, commit: null },
      ...{ directory: '/data', freeBytes: 1e10, clients: 1, writesPerSecond: 5, readsPerSecond: 7 },
      version: given.link === 'down' ? null : '0.7.0',
      ...given,
    }),
  )
  return {
    ...new LocalService().status(),
    ...{ name: 'n2', memberId: 2, leaderId: 1, quorum: { needed: 2, alive: 3 }, members },
    alarms: n2.alarms ?? [],
    reports: members.filter(({ link }) => link !== 'down'),
    ...rest,
  }
}

const raises = (...kinds: string[]): Member => ({
  alarms: kinds.map((kind) => ({ kind, detail: 'a detail', since: '2026-01-02T03:04:05.000Z' })),
})
const lacks = (memberId: number, dial: DialFailure | null = null, forMs = 9000): Member => ({
  missingLinks: [{ memberId, dial, forMs }],
})
const fsync = (meanMs: number): Member => ({ fsync: { count: 9, meanMs, p99Ms: 512 } })
const behind = (memberId: number): Member => ({
  behind: [{ memberId, bytes: 1e7, bytesPerSecond: 1e5, isLineBusy: true }],
})
const DOWN: Member = { link: 'down' }
const N3_GONE = { n1: lacks(3), n2: lacks(3, 'refused'), n3: DOWN }
const LAPTOP: Member = { ...DOWN, role: 'learner', isOftenAway: true }
const ONE_VOTER: Situation = {
  n1: { role: 'learner' },
  leaderId: 2,
  quorum: { needed: 1, alive: 1 },
}
const ALONE = { n1: DOWN, n3: DOWN, leaderId: null }
const OUTSIDE = { memberId: null, leaderId: null, members: [], reports: [] }
const UNFOUNDED = { ...OUTSIDE, clusterId: null, founding: { have: 2, need: 3, missing: ['n3'] } }

/** n2 is behind a router with random ports, and so are the nodes at these places. */
function behindNat(others: Readonly<Record<number, Partial<UnreachedStatus>>>): Situation {
  const unreached = Object.entries(others).map(
    ([at, given]): UnreachedStatus => ({
      ...{ nodeId: at.repeat(64), name: null, nat: 'random-ports', outsideAddress: `10.0.0.${at}` },
      ...{ forMs: 9000, isRunning: false, isOverdue: false, ...given },
    }),
  )
  const own = { outsideAddress: '10.0.0.1', localAddress: '192.168.1.2', port: 7700 }
  return { network: { nat: 'random-ports', ...own, unreached } }
}
const RUNS = { isRunning: true, isOverdue: true }
const FOUNDING_ALONE = { ...UNFOUNDED, founding: { have: 1, need: 3, missing: [] } }

/** Ten chunks on n1, n2 and n3. The members with the ids in `full` have no room. */
function stores(
  given: Partial<ObjectsStatus> = {},
  full: readonly number[] = [],
  members = [1, 2, 3],
): Situation {
  const disks = members.map((memberId) => ({
    memberId,
    bytes: 2e7,
    isFull: full.includes(memberId),
  }))
  const totals = { buckets: 1, objects: 1200, bytes: 2e7, inlineBytes: 0, chunks: 10, disks }
  const copies = { copiesWanted: 3, fewestCopies: 3, missingCopies: 0, unreadableChunks: 0 }
  return { objects: { ...totals, ...copies, isCollectionHeld: false, ...given } }
}
const ONE_SHORT = { fewestCopies: 2, missingCopies: 10 }
const ONE_LOST = { fewestCopies: 0, missingCopies: 3, unreadableChunks: 1 }
const DISK = { memberId: 1, bytes: 2e7, isFull: false }
const BACKUP = { ageMs: 9000, cron: '0 3 * * *', target: '/backups' }
const HTTPS: Member = { servesHttps: true }
const VOLUME = {
  name: 'notes',
  sizeBytes: 9,
  storedBytes: 9,
  primary: 'a',
  ports: [],
  replicas: [{ machine: 'b', behindMs: 0 }],
  failures: [],
}
const DOMAIN = {
  ...({ name: 'a.test', kind: 'app', to: 'a' } as const),
  ...{ isAutomatic: true, isPending: false, validForMs: 86_400_000 },
}
const HOME = {
  ...{ name: 'home', memberIds: [1, 2], quorumSurvives: false, dataSurvives: true },
  ...{ waitingBytes: 0, waitingEntries: 0 },
}

/** Situation; health, votes alive and findings; a command that must be named. */
// biome-ignore format: a table
const TABLE: Readonly<Record<string, readonly [Situation, string, string?]>> = {
  'all is well': [{ n3: { ...fsync(99), clockOffsetMs: 2000, stalledMs: 9999 } }, 'healthy 3'],
  'all copies are there': [stores(), 'healthy 3'],
  'third copies are on their way': [stores(ONE_SHORT), 'healthy 3 copies-missing()'],
  'a chunk has one copy': [stores({ fewestCopies: 1, missingCopies: 2 }), 'degraded 3 copies-missing()'],
  'the first copy advances':
    [stores({ fewestCopies: 1, missingCopies: 2, repair: { bytesLeft: 9, bytesPerSecond: 1 } }), 'healthy 3 copies-missing()'],
  'a holder has ended':
    [{ ...N3_GONE, ...stores(ONE_SHORT) }, 'degraded 2 member-down(n3) copies-missing()', 'invite'],
  'a chunk has no copy': [stores(ONE_LOST), 'degraded 3 objects-unreadable()', 'files check'],
  'a recovered node lists its disk':
    [stores({ ...ONE_LOST, isListingChunks: true }), 'healthy 3 objects-unreadable()'],
  'no room for chunks': [stores({}, [3]), 'degraded 3 objects-disk-full(n3)', 'invite'],
  'a restored cluster':
    [stores({ isCollectionHeld: true }), 'degraded 3 collection-held()', 'files resume-collection'],
  'a node that is no member does not judge copies':
    [{ ...OUTSIDE, ...stores(ONE_LOST) }, 'waiting - awaits-admission(n2)'],
  'an election': [{ leaderId: null }, 'waiting 3'],
  'a node has ended': [N3_GONE, 'degraded 2 member-down(n3)', 'members replace n3'],
  'a name that looks like a number':
    [{ ...N3_GONE, n3: { ...DOWN, name: '1' } }, 'degraded 2 member-down(1)', 'members replace 3'],
  'a stand-by has ended': [{ n4: DOWN }, 'degraded 3 member-down(n4)', 'members remove n4'],
  'n1 has not noticed the loss yet':
    [{ n2: lacks(3, null, 1000), n3: DOWN }, 'degraded 3 member-down(n3)'],
  'n1 has not noticed the return yet': [{ n1: lacks(3) }, 'healthy 2'],
  'lost quorum':
    [{ ...ALONE, n2: raises('no-quorum') }, 'down 1 no-quorum() member-down(n1,n3)', 'recover <name>'],
  'a paused process':
    [{ ...N3_GONE, n2: lacks(3, 'silent') }, 'degraded 2 member-stuck(n3)', 'doctor'],
  'no progress': [{ n3: { stalledMs: 10_000 } }, 'degraded 2 member-stuck(n3)', 'stop n3 --data /data'],
  'a voter is behind': [{ n1: behind(3) }, 'degraded 3 member-behind(n3)', 'members replace n3'],
  'a stand-by is behind': [{ n1: behind(4), n4: {} }, 'healthy 3 member-behind(n4)'],
  'a large entry on a slow line':
    [{ n1: behind(3), n3: { stalledMs: 30_000 } }, 'degraded 3 member-behind(n3)'],
  'two disks without room for side files': [
    { n2: { ...raises('disk-full'), isLogFull: false }, n3: { ...raises('disk-full'), isLogFull: false } },
    'degraded 3 disk-full(n2) disk-full(n3)'],
  'a refused copy':
    [{ ...ALONE, n2: raises('clone', 'refused-copy') }, 'down 1 refused-copy(n2)', 'rejoin n2 --data /data'],
  'a lost disk that waits for approval': [
    { ...N3_GONE, applicants: [{ nodeId: 'a'.repeat(64), name: 'n3', url: null }] },
    'degraded 2 disk-lost(n3)', `members add ${'a'.repeat(64)}`],
  'a full disk explains the rest': [
    { n3: { ...raises('disk-full'), freeBytes: 0, stalledMs: 60_000 } },
    'degraded 2 disk-full(n3)', 'df -h /data'],
  'two full disks':
    [{ n2: raises('disk-full'), n3: raises('disk-full') }, 'down 1 disk-full(n2) disk-full(n3)'],
  'little room': [{ n3: { freeBytes: 1e6 } }, 'degraded 3 disk-low(n3)'],
  'one late fsync': [{ n3: { fsync: { count: 1, meanMs: 200, p99Ms: 256 } } }, 'healthy 3'],
  'a slow leader': [{ n1: fsync(100) }, 'degraded 3 disk-slow(n1)', 'leader transfer'],
  'a disk that hangs': [{ n3: raises('disk-slow') }, 'degraded 2 disk-slow(n3)'],
  'a broken link between others': [
    { n1: lacks(3), n3: { ...lacks(1), ...raises('no-leader') } },
    'degraded 2 link-broken(n1,n3)', 'leader transfer n2'],
  'a broken link between followers': [{ n2: lacks(3), n3: DOWN }, 'degraded 3 link-broken(n2,n3)'],
  'a broken link to the leader': [
    { n1: DOWN, n2: { ...lacks(1), ...raises('no-leader') }, leaderId: null },
    'down 2 no-leader(n2) link-broken(n1,n2)', 'leader transfer n3'],
  'another clock': [{ n3: { clockOffsetMs: -2001 } }, 'degraded 3 clock-wrong(n3)', 'set-ntp true'],
  'the own clock':
    [{ n1: { clockOffsetMs: 9000 }, n3: { clockOffsetMs: 9001 } }, 'degraded 3 clock-wrong(n2)'],
  'one clock against one':
    [{ n1: { clockOffsetMs: null }, n3: { clockOffsetMs: 9000 } }, 'degraded 3 clock-wrong(n2,n3)'],
  'two clusters, seen twice': [
    { n1: raises('second-cluster'), n3: raises('second-cluster') },
    'degraded 3 second-cluster()', 'invite'],
  'a lost disk':
    [{ ...N3_GONE, n4: { ...lacks(3), url: 'ws://h2' } }, 'degraded 2 disk-lost(n3)', 'replace 3 --with 4'],
  'a lost disk whose vote has moved': [
    { ...N3_GONE, n3: { ...DOWN, role: 'learner' }, n4: { ...lacks(3), name: 'n3', role: 'voter' } },
    'degraded 3 disk-lost(n3)', 'members remove 3'],
  'a stand-by with the same address in another home':
    [{ ...N3_GONE, n4: { ...lacks(3), url: 'ws://h2', carrier: 'punched' } }, 'degraded 2 member-down(n3)'],
  'the folder of the backups was on a member that has left':
    [{ backup: { ...BACKUP, failure: 'removed', isOfRemovedMember: true } }, 'degraded 3 backup-failed()', '--new'],
  'the folder of the backups was on a removed member':
    [{ backup: { ...BACKUP, failure: 'removed', memberId: 9 } }, 'degraded 3 backup-failed()', '--new'],
  'another stand-by': [{ ...N3_GONE, n4: lacks(3) }, 'degraded 2 member-down(n3)'],
  'the worst comes first':
    [{ n1: raises('certificate', 'clone') }, 'degraded 3 clone() certificate(n1)', 'rejoin --data <its directory>'],
  'an unknown alarm': [{ n3: raises('constructor') }, 'degraded 3 constructor(n3)'],
  'a notice is no fault': [{ n2: raises('even-voters') }, 'healthy 3 even-voters()', 'invite'],
  'without reports': [{ n2: raises('disk-full'), reports: [] }, 'degraded 3 disk-full(n2)'],
  'a missing founder': [UNFOUNDED, 'waiting - not-founded()', 'founding abandon'],
  'a member runs behind a router': [
    { ...N3_GONE, n2: { ...lacks(3), ...raises('unreachable') }, ...behindNat({ 2: RUNS }) },
    'degraded 2 unreachable()', 'invite'],
  'a member behind a router may have stopped':
    [{ ...N3_GONE, ...behindNat({ 2: {} }) }, 'degraded 2 member-down(n3)', 'doctor'],
  'four round trips fit': [{ electionMs: 1000, n3: { rttMs: 250 }, n4: { rttMs: 900 } }, 'healthy 3'],
  'a long round trip': [
    { electionMs: 1000, n3: { rttMs: 251 } },
    'healthy 3 timeouts-short()', 'config set election=3s heartbeat=300ms'],
  'a very long one': [{ electionMs: 200, n1: { rttMs: 150 } }, 'degraded 3 timeouts-short()'],
  'an older node does not tell its timeout': [{ n3: { rttMs: 900 } }, 'healthy 3'],
  'not admitted': [OUTSIDE, 'waiting - awaits-admission(n2)'],
  'one voter':
    [{ n1: { role: 'learner' }, n3: { role: 'learner' }, leaderId: 2, quorum: { needed: 1, alive: 1 } },
    'healthy 1 single-voter()', 'max-voters=3'],
  'one voter, a stand-by and a laptop': [{ ...ONE_VOTER, n3: LAPTOP }, 'healthy 1 single-voter()', 'invite'],
  'a laptop is away with a full disk': [{ n4: LAPTOP, ...stores({}, [4], [1, 2, 3, 4]) }, 'healthy 3'],
  'a laptop reaches only some': [{ n1: lacks(4), n4: { isOftenAway: true, ...lacks(1), ...raises('unreachable') } }, 'healthy 3'],
  'only a laptop has room': [{ n4: LAPTOP, ...stores({}, [], [4]) }, 'degraded 3 uploads-blocked()', 'away n4 --off'],
  'a member may be a laptop': [{ ...N3_GONE, featureLevel: 5 }, 'degraded 2 member-down(n3)', 'members away n3'],
  'one of two members with files is down':
    [{ ...N3_GONE, ...stores({ copiesWanted: 2 }, [], [1, 3]) }, 'degraded 2 uploads-blocked(n3) member-down(n3)'],
  'the stand-by of the only voter is down':
    [{ ...ONE_VOTER, n1: { role: 'learner', ...DOWN }, n3: LAPTOP, ...stores({ copiesWanted: 2, soleHolders: [2] }) },
    'degraded 1 member-down(n1) single-voter()'],
  'a failed backup':
    [{ backup: { ...BACKUP, failure: 'no room' } }, 'degraded 3 backup-failed()', 'raft-p2p backup schedule'],
  'a schedule from before a restore':
    [{ backup: { ...BACKUP, failure: 'old', isInherited: true } }, 'degraded 3 backup-failed()', 'backup schedule --take-over'],
  'a failed prune': [{ backup: { ...BACKUP, pruneFailure: '403' } }, 'degraded 3 backup-prune-failed()', '--prune off'],
  'an unreadable target': [{ backup: { ...BACKUP, readFailure: '403' } }, 'degraded 3 backup-unreadable()'],
  'a target without room for twins': [{ backup: { ...BACKUP, lacksRoom: true } }, 'degraded 3 backup-copies-missing()'],
  'a damaged target': [{ backup: { ...BACKUP, damagedFiles: 2 } }, 'degraded 3 backup-damaged()', 'backup verify --repair'],
  'a late backup': [{ backup: { ...BACKUP, isLate: true } }, 'degraded 3 backup-late()'],
  'a point was evicted': [
    { points: { schedule: 'on', count: 1, bytes: 9, newestAgeMs: 9, evictedMsAgo: 9 } },
    'degraded 3 points-evicted()', 'points'],
  'a domain is served': [{ domains: [DOMAIN], n3: HTTPS }, 'healthy 3'],
  'nobody has a DNS hook':
    [{ domains: [{ ...DOMAIN, challenge: 'dns' }], n3: HTTPS }, 'degraded 3 dns-hook-missing()'],
  'a named user sees a domain, but no reports':
    [{ domains: [{ ...DOMAIN, challenge: 'dns' }], reports: [] }, 'healthy 3'],
  'nobody serves a domain': [{ domains: [DOMAIN] }, 'degraded 3 https-down()'],
  'the app of a domain was removed':
    [{ domains: [{ ...DOMAIN, isOrphaned: true }], n3: HTTPS }, 'degraded 3 domain-orphaned()', 'remove a.test'],
  'a volume has a replica': [{ volumes: [VOLUME] }, 'healthy 3'],
  'a volume runs nowhere':
    [{ volumes: [{ ...VOLUME, primary: null, replicas: [] }] }, 'degraded 3 volume-down()', 'volumes remove notes'],
  'a volume has no replica': [{ volumes: [{ ...VOLUME, replicas: [] }] }, 'degraded 3 volume-no-replica()'],
  'the program of a volume fails':
    [{ volumes: [{ ...VOLUME, failures: [{ machine: 'a', failure: 'it was killed' }] }] }, 'degraded 3 volume-failing()'],
  'a volume that does not fit on a disk':
    [{ volumes: [{ ...VOLUME, replicas: [], cramped: [{ machine: 'b', lackBytes: 5e9 }] }] }, 'degraded 3 volume-no-room()'],
  'a replica of a volume is behind':
    [{ volumes: [{ ...VOLUME, replicas: [{ machine: 'b', behindMs: 30_000 }] }] }, 'degraded 3 volume-replica-behind()'],
  'a stray file beside a volume':
    [{ volumes: [{ ...VOLUME, strays: [{ machine: 'b', path: '/data/x' }] }] }, 'degraded 3 volume-stray-files()'],
  'a member cannot run a project':
    [{ volumes: [{ ...VOLUME, unfit: [{ machine: 'c', reason: 'web has no image' }] }] }, 'degraded 3 project-unfit()'],
  'a member cannot listen for a project':
    [{ volumes: [{ ...VOLUME, unserved: [{ machine: 'c', reason: 'port 80 is in use' }] }] }, 'degraded 3 project-port-in-use()'],
  'an app serves a hidden file': [{ n3: raises('assets-exposed') }, 'degraded 3 assets-exposed()'],
  'visitors found no room': [{ n3: raises('visitors-refused') }, 'degraded 3 visitors-refused(n3)'],
  'a failed order':
    [{ domains: [{ ...DOMAIN, failure: 'no DNS' }], n3: HTTPS }, 'degraded 3 domain-failed()', 'add a.test'],
  'an own certificate ends soon':
    [{ domains: [{ ...DOMAIN, isAutomatic: false }], n3: HTTPS }, 'degraded 3 domain-expires()'],
  'a failed disk for chunks': [
    stores({ disks: [DISK, { ...DISK, memberId: 2 }, { ...DISK, memberId: 3, fault: '/d: EIO' }] }),
    'degraded 3 objects-disk-failed(n3)', 'accept-disk n3'],
  'a learner with little memory': [
    { state: { bytes: 1e8, bytesMax: 9e8 }, n4: { memory: { bytes: 5e8, stateBytesMax: 1.2e8 } } },
    'degraded 3 memory-low(n4)'],
  'the memory of a voter is nearly used': [
    { state: { bytes: 1e8, bytesMax: 1.2e8, limitedBy: 3 },
      n3: { ...raises('limit-state'), memory: { bytes: 5e8, stateBytesMax: 1.2e8 } } },
    'degraded 3 limit-state(n3)'],
  'max-state is raised no further than the memory': [
    { state: { bytes: 7e7, bytesMax: 7e7 }, n3: { ...raises('quota'), memory: { bytes: 5e8, stateBytesMax: 1.2e8 } } },
    'degraded 3 quota()', 'max-state=114MiB'],
  'a limit that began beyond the room is reached': [
    { state: { bytes: 1.6e8, bytesMax: 1.6e8, limitedBy: 3 },
      n3: { ...raises('quota'), memory: { bytes: 2 ** 29, stateBytesMax: 1.2e8 } } },
    'degraded 3 quota(n3) memory-low(n3)'],
  'no room for metadata': [
    stores({ room: { bytes: 0, limit: 'max-state', memberIds: [], metadataBytes: 0 } }),
    'degraded 3 objects-state-full()'],
  'a member without a zone': [{ zones: [HOME] }, 'healthy 3 zone-missing(n3)', 'set n3 --zone <zone>'],
  'members of two homes without a zone': [
    { zones: [{ ...HOME, memberIds: [1] }], n2: { routerAddress: '192.0.2.1' }, n3: { routerAddress: '192.0.2.2' } },
    'healthy 3 zone-missing(n2,n3)', 'set n2 --zone <zone>'],
  'a fault that a named user may not see': [{ withheld: 'warning' }, 'degraded 3 details-withheld()'],
  'a zone without room': [
    { ...stores(), zones: [{ ...HOME, waitingBytes: 9 }, { ...HOME, name: 'away', memberIds: [3] }] },
    'degraded 3 zone-copies-missing()', 'layout'],
}

function commandsOf(situation: Situation): string[] {
  const { findings } = diagnose(statusOf(situation))
  return findings.flatMap(({ steps }) => steps.flatMap(({ command }) => command ?? []))
}

const diagnosis = suite('diagnosis')

for (const [name, [situation, expected, command]] of Object.entries(TABLE)) {
  diagnosis(name, () => {
    const { health, nextFailure, findings } = diagnose(statusOf(situation))
    const found = findings.map(({ kind, members }) => `${kind}(${members})`)
    assert.is([health, /^\d+/.exec(nextFailure)?.[0] ?? '-', ...found].join(' '), expected)
    if (command !== undefined) assert.match(`${commandsOf(situation).join('\n')}\n`, `${command}\n`)
  })
}

diagnosis('no command raises a limit that is beyond the room already', () => {
  const [situation = {}] = TABLE['a limit that began beyond the room is reached'] ?? []
  assert.match(JSON.stringify(diagnose(statusOf(situation))), 'give n3 more memory')
  assert.not.match(commandsOf(situation).join('\n'), 'max-state')
})

diagnosis('a full state says that keys work only while they do', () => {
  for (const limit of ['max-state', 'log'] as const) {
    const full = stores({ room: { bytes: 0, limit, memberIds: [3], metadataBytes: 0 } })
    const promises = (more: Situation): boolean =>
      diagnose(statusOf({ ...full, ...more })).findings.some(({ problem }) =>
        /keys, locks, apps and deletes work/i.test(problem),
      )
    const oneFull = { n3: raises('disk-full') }
    assert.equal([{}, oneFull].map(promises), [true, true])
    for (const stopped of [{ ...oneFull, n2: raises('disk-full') }, ALONE, { n3: raises('quota') }])
      assert.not.ok(promises(stopped), JSON.stringify(stopped))
  }
})

/** The situations of the table, and each alarm on a node that has no reports yet. */
const ALL_SITUATIONS = [
  ...Object.values(TABLE).map(([situation]) => situation),
  ...Object.keys(KINDS)
    .filter((kind) => specOf(kind).alarm)
    .map((kind) => ({ n2: raises(kind), reports: [] })),
]

diagnosis("a named user's part of the status gives the verdict of the whole", () => {
  for (const situation of ALL_SITUATIONS) {
    const whole = statusOf(situation)
    const { objects: _, ...part } = { ...whole, state: null, reports: [] }
    const { health } = diagnose(whole)
    if (health !== 'healthy') assert.is(diagnose(withVerdictOf(whole, part)).health, health)
    else assert.is(withVerdictOf(whole, part).withheld, undefined)
  }
})

diagnosis('each declared kind arises in some situation, with a declared severity', () => {
  const found = ALL_SITUATIONS.flatMap((one) => diagnose(statusOf(one)).findings)
  const absent = Object.keys(KINDS).filter((kind) => !found.some((one) => one.kind === kind))
  assert.equal(absent, [], 'a kind needs a finder in diagnosis.ts, and a situation in TABLE')
  for (const { kind, severity } of found)
    assert.ok(specOf(kind).severities.includes(severity), `${kind} ${severity}`)
})

diagnosis('under --context, findings and default hints advise the recorded commands', () => {
  const addClusterFlags = clusterFlagAdder({ flags: { context: 'prod' } }, {})
  const look = { color: false, isTerminal: false, width: () => 100, addClusterFlags }
  const screens = ALL_SITUATIONS.map((one) => statusScreen(statusOf(one), look))
  const hints = [...ERROR_CODES, 'unreachable', 'locked', 'corrupt-log'].map(
    (code) => shownFailure(new CommandError(code, ''), addClusterFlags).hint,
  )
  const lines = [...screens, ...hints].join('\n').match(/\S.*raft-p2p [a-z].*|raft-p2p [a-z].*/g)
  const text = `${[...new Set(lines)].sort().join('\n')}\n`
  const path = new URL('../../fixtures/advice.txt', import.meta.url)
  if (process.env.REWRITE) writeFileSync(path, text)
  assert.fixture(text, readFileSync(path, 'utf8'))
})

diagnosis('a command leaves open only what the user alone knows', () => {
  const uninvited = { ...OUTSIDE, n2: raises('not-invited') }
  for (const status of [...ALL_SITUATIONS, uninvited].map(statusOf)) {
    // Before the founding there is no invitation, and the topic is a secret.
    const known = status.clusterId === null ? /<topic> |&&/ : /<(topic|invitation|its usual)|&&/
    for (const { command } of diagnose(status).findings.flatMap(({ steps }) => steps))
      if (command?.startsWith('raft-p2p')) assert.not.match(command, known, command)
  }
})

diagnosis('the commands in status --json have the flags too, and a name is never altered', () => {
  const name = 'raft-p2p status'
  const addClusterFlags = clusterFlagAdder({ flags: { context: 'prod' } }, {})
  const text = statusJson(statusOf({ n2: raises('alerts-failing'), n3: { ...DOWN, name } }), {
    addClusterFlags,
  })
  assert.match(text, '"command":"raft-p2p alerts set <url> --context prod"')
  assert.not.match(text, `${name} --context`)
})

diagnosis('each alarm of another member keeps the leader from saying healthy', () => {
  const quiet = Object.keys(KINDS)
    .filter((kind) => specOf(kind).alarm)
    .filter((kind) => diagnose(statusOf({ leaderId: 2, n3: raises(kind) })).health === 'healthy')
  // These are notices, outages of n3 alone, and the leader's own alarms about absent voters.
  assert.equal(quiet, [
    ...['applicants-waiting', 'even-voters', 'no-leader', 'no-quorum'],
    ...['voter-lost', 'voter-unreachable'],
  ])
})

diagnosis('status --json and the metrics have each finding, and the metrics have it once', () => {
  const counts = { pendingWrites: 0, watchers: 0, clients: 0, revision: null, counts: null }
  const readings = { ...counts, isReady: true, links: [], relaying: undefined }
  for (const status of ALL_SITUATIONS.map(statusOf)) {
    const made = diagnose(status)
    assert.equal(JSON.parse(statusJson(status)), JSON.parse(JSON.stringify({ ...status, ...made })))
    const text = reportMetrics(new Meter(() => 0), { ...readings, status }, '3.5.0')
    const series = made.findings.map(
      ({ kind, severity }) => `raft_p2p_finding{kind="${kind}",severity="${severity}"} 1`,
    )
    assert.equal(text.match(/^raft_p2p_finding.*/gm) ?? [], [...new Set(series)])
  }
})

diagnosis('without a leader, a member that is often away leaves the alerts to the others', () => {
  const sends = (one: Situation) => isSender(statusOf({ ...ALONE, reports: [], ...one }))
  const away = { isOftenAway: true }
  assert.equal([{}, { n2: away }, { n1: {} }, { n1: away }].map(sends), [true, false, false, true])
})

diagnosis('says what the next failure does', () => {
  assert.equal(
    [{}, N3_GONE, ALONE].map((situation) => diagnose(statusOf(situation)).nextFailure),
    [
      '3 of 3 votes alive: writes go on if one fails',
      '2 of 3 votes alive: one more failure stops writes',
      '1 of 3 votes alive, 2 needed: writes have stopped',
    ],
  )
})

diagnosis('says what a loss costs also while there is no leader', () => {
  const ofAll = 'If all are lost, the backup of 9 s ago is left, provided that its folder survives.'
  const lossIn = (one: Situation) => diagnose(statusOf({ ...one, backup: BACKUP })).loss
  assert.is(
    lossIn(ALONE),
    `If n1 and n3 are lost, a recovery gives the cluster without the last writes that only they have. ${ofAll}`,
  )
  assert.match(lossIn({ ...ALONE, ...stores(ONE_LOST) }) ?? '', 'without the files and the last')
  assert.is(lossIn({ leaderId: null }), ofAll)
})

diagnosis('the headline says that no backup would survive its machine, and health stays', () => {
  const beside = { ...BACKUP, isBesideData: true }
  const cases = [
    [beside, 'the backup is on the same disk'],
    [{ ...beside, ageMs: null }, 'the backup is on the same disk'],
    [{ ...BACKUP, isOfRemovedMember: true }, 'the backup is on a machine that was removed'],
    [{ ...beside, others: [{ target: '/usb', ageMs: 5 }] }, undefined],
    [BACKUP, undefined],
  ] as const
  for (const [backup, risk] of cases) {
    const status = statusOf({ backup })
    const { health, backupRisk, nextStep } = diagnose(status)
    assert.equal([health, backupRisk], ['healthy', risk])
    assert.is(/backup schedule/.test(`${nextStep?.command}`), risk !== undefined)
    const screen = statusScreen(status, { color: true, isTerminal: false, width: () => 100 })
    assert.match(screen, risk ? `\x1b[33mHEALTHY  but ${risk};` : '\x1b[32mHEALTHY')
  }
})

diagnosis('each backup stands once in the status, and no two targets look alike', () => {
  const byHand = { target: '/b', ageMs: 9000 }
  const older = { target: '/backups', ageMs: 20_000 }
  assert.is(backupText({ ageMs: 9000, others: [byHand] }), '9 s old in /b; no schedule')
  assert.is(backupText({ ageMs: 9000 }), '9 s old; no schedule')
  assert.is(
    backupText({ ...BACKUP, others: [older] }),
    '9 s old; at 0 3 * * * to /backups; 20 s old in another target that was at /backups',
  )
})

diagnosis('a member that is down is started in the way in which it was run', () => {
  const n3 = { link: 'down' } as const
  const downWith = (launch: Launch, directory = '/srv/my data') => {
    const lastLaunches = [{ ...launch, memberId: 3, directory }]
    return diagnose(statusOf({ n3, lastLaunches })).findings.find(
      ({ kind }) => kind === 'member-down',
    )
  }
  const rows: readonly (readonly [Launch, string | null])[] = [
    [
      { by: 'join', program: 'npx raft-p2p' },
      "npx raft-p2p start --as-before --data '/srv/my data'",
    ],
    [{ by: 'start', program: 'rm -r ~; raft-p2p' }, "raft-p2p start --data '/srv/my data'"],
    [{ by: 'system-service', program: '/opt/raft-p2p' }, 'sudo /opt/raft-p2p service restart'],
    [{ by: 'user-service', name: 'kv.service' }, 'systemctl --user restart kv.service'],
    [{ by: 'compose', name: 'shop-node-2' }, 'docker restart shop-node-2'],
    [{ by: 'compose', name: '$(id)' }, 'docker compose start'],
    [{ by: 'podman', name: 'a3e02f42a986' }, 'podman restart a3e02f42a986'],
    [{ by: 'container' }, null],
    [{ by: 'program' }, null],
    [{ by: 'what a later version adds' }, null],
  ]
  for (const [launch, command] of rows) assert.is(downWith(launch)?.steps[0]?.command, command)
  assert.match(
    `${downWith({ by: 'compose', name: 'shop-node-2' })?.problem}`,
    'n3 (container shop-node-2)',
  )
  assert.match(`${downWith({ by: 'join' }, '/a;b')?.steps[0]?.command}`, '--data <data directory>')
})

diagnosis('under Compose, the hint for backups names only volumes', () => {
  const launch = { by: 'compose', program: 'docker compose exec node raft-p2p' }
  assert.is(
    diagnose(statusOf({ n2: { launch, directory: '/data/raft-p2p/0/1' } })).nextStep?.command,
    'docker compose exec node raft-p2p backup schedule /backups --key-file /data/backup.key',
  )
})

diagnosis('the removal of a member names the backups, domains and zone that end with it', () => {
  const status = statusOf({
    ...{ n3: HTTPS, domains: [DOMAIN], backup: { ...BACKUP, memberId: 3 } },
    zones: [HOME, { ...HOME, name: 'shed', memberIds: [3] }],
  })
  assert.equal(
    dutyLosses(status, [1, 2]).map(({ text }) => text),
    [
      'Scheduled backups end, because their folder /backups is on that machine.',
      'No running member then has --https, so nothing serves a.test.',
      'The zone shed ends. A new machine there needs --zone shed.',
    ],
  )
  assert.equal(dutyLosses(status, [2, 3]), [])
})

diagnosis('the room is that of the uploads that go on while a member is down', () => {
  const disks = [1, 2, 3].map((memberId) => ({ ...DISK, memberId, roomBytes: memberId * 2 ** 30 }))
  const room = { bytes: 0, limit: 'chunks', memberIds: [3], metadataBytes: 2 ** 20 } as const
  assert.is(
    roomText(statusOf({ ...N3_GONE, ...stores({ disks, room }) })),
    '1.0 GiB for files, with 2 copies while n3 is down; 1.0 MiB for metadata',
  )
  assert.match(`${roomText(statusOf({ ...ALONE, ...stores({ disks, room }) }))}`, /^0 B for files/)
})

diagnosis('the copies on members without a zone survive it if those are elsewhere', () => {
  const zone = { ...HOME, memberIds: [1], waitingBytes: 2e7 }
  const textWith = (fewestCopies: number) =>
    zoneText(statusOf({ ...stores({ fewestCopies }), zones: [zone] }), zone)
  assert.match(textWith(3), /; the files survive, provided that n2 and n3 are elsewhere$/)
  assert.match(textWith(1), '; data is lost')
})

diagnosis('a node that has just started does not know how long a member has been down', () => {
  const problemAt = (uptimeMs: number) =>
    `${diagnose(statusOf({ ...N3_GONE, uptimeMs })).findings[0]?.problem}`
  assert.match(problemAt(12_000), 'out of reach for at least 9 s')
  assert.match(problemAt(600_000), 'out of reach for 9 s')
})

diagnosis('says what the object data survives, and nothing about it without buckets', () => {
  const look = { color: false, isTerminal: false, width: () => 80 }
  const rows = (situation: Situation) =>
    statusScreen(statusOf({ ...situation, s3Url: 'http://h:7780' }), look).match(
      /^(objects|s3) .*/gm,
    )
  assert.is(rows({}), null)
  assert.equal(rows(stores()), [
    'objects  1,200 objects in 1 bucket, 19 MiB: the data survives the loss of 2 members',
    's3       http://h:7780',
  ])
  assert.equal(
    [ONE_SHORT, { fewestCopies: 1 }, ONE_LOST].map(
      (given) => diagnose(statusOf(stores(given))).nextFailure.split('one fails')[1],
    ),
    ['', ', but files survive no failure', ', but some files are unreadable'],
  )
  assert.equal(
    [ONE_SHORT, { fewestCopies: 1 }, ONE_LOST].map(
      (given) => rows(stores(given))?.[0].split(': ')[1],
    ),
    [
      'the data survives the loss of 1 member',
      'one more failure can lose data',
      'some data is unreadable',
    ],
  )
})

diagnosis('full disks are critical when a majority of the copies finds no room', () => {
  const severityOf = (situation: Situation) => diagnose(statusOf(situation)).findings[0]?.severity
  assert.equal(
    [stores({}, [1]), stores({}, [1, 2]), { ...stores({}, [1, 2], [1, 2, 3, 4]), n4: {} }].map(
      severityOf,
    ),
    ['warning', 'critical', 'warning'],
  )
})

diagnosis('unreadable chunks name the holders that are down, or else former members', () => {
  const firstStep = (situation: Situation) =>
    diagnose(statusOf(situation)).findings[0]?.steps[0]?.text
  assert.is(firstStep({ ...N3_GONE, n4: DOWN, ...stores(ONE_LOST) }), 'Bring n3 back')
  assert.match(firstStep(stores(ONE_LOST)) ?? '', 'a former member')
})

diagnosis('never advises recover where the cluster seems to go on', () => {
  for (const situation of [
    { ...ALONE, n2: raises('no-quorum', 'clone') },
    { ...ALONE, n2: raises('no-quorum', 'second-cluster') },
    { ...ALONE, n2: raises('no-quorum'), n4: { leaderId: 1 } },
    { ...ALONE, n2: raises('no-quorum', 'unreachable'), ...behindNat({ 2: RUNS }) },
  ]) {
    assert.not.match(commandsOf(situation).join(), 'recover')
  }
})

diagnosis(
  'status prints one cause, what still works, and no port for a link that has worked',
  () => {
    const look = { color: false, isTerminal: false, width: () => 100 } as const
    const printed = (situation: Situation): string =>
      statusScreen(statusOf(situation), look)
        .split(/\n\n(?=CRITICAL|WARNING|NOTICE)/)
        .slice(1)
        .map((one) =>
          one
            .replace(/ {2}since.*/, '')
            .replace(/\s+/g, ' ')
            .trim(),
        )
        .join('\n')
    const offline = ({ network }: Situation): Situation => ({
      network: { ...(network as NetworkStatus), isOffline: true },
    })
    const cutOff = {
      ...ALONE,
      n2: raises('no-quorum'),
      ...stores({ ...ONE_LOST, missingCopies: 20 }),
    }
    const homes = behindNat({ 0: {}, 2: {} })
    assert.is(
      printed({ ...cutOff, ...offline(homes) }),
      'CRITICAL no-quorum The quorum is lost: n2 reaches too few voters to write. Missing: n1 and n3. ' +
        'The internet connection of n2 seems to be down: no machine outside its network answers. ' +
        'n2 still serves reads with --stale of keys and of the files that it reaches. ' +
        'Restore the internet connection of n2. The links then return by themselves.',
    )
    assert.match(
      printed({ ...cutOff, ...offline(behindNat({})) }),
      /^[^\n]*bring n1 and n3 back instead.$/,
    )
    assert.match(
      printed({ ...cutOff, ...homes }),
      /^CRITICAL no-quorum[^\n]* 1\. Bring n1 and n3 back[^\n]*$/,
    )
    const died = { ...N3_GONE, ...stores(ONE_SHORT), ...behindNat({ 2: {} }) }
    assert.match(
      printed(died),
      /^WARNING member-down: n3[^\n]*Reads and writes go on[^\n]* 1\. On n3, see[^\n]*$/,
    )
    assert.match(
      printed({ ...died, ...offline(died) }),
      /meanwhile\. Restore the internet connection of n2[^\n:]*$/,
    )
    for (const one of [died, { ...cutOff, ...homes }])
      assert.not.match(printed(one), /Forward|relay/)
    const kinds = diagnose(statusOf(died)).findings.map(
      ({ kind, causedBy }) => `${kind} ${causedBy}`,
    )
    assert.equal(kinds, ['member-down undefined', 'copies-missing member-down'])
  },
)

diagnosis('advises starting only the founders that nobody has heard of', () => {
  const advice = (situation: Situation): string[] =>
    diagnose(statusOf(situation))
      .findings.flatMap(({ steps }) => steps.map(({ text }) => text))
      .filter((text) => text.startsWith('Start'))
  assert.equal(advice(FOUNDING_ALONE), ['Start the missing nodes with the same topic'])
  assert.equal(advice({ ...FOUNDING_ALONE, ...behindNat({ 0: RUNS }) }), [
    'Start 1 more with the same topic',
  ])
  assert.equal(advice({ ...FOUNDING_ALONE, ...behindNat({ 0: {}, 2: {} }) }), [])
  const hub = {
    ...UNFOUNDED,
    founding: { have: 3, need: 3, missing: [], unlinked: [['n1', 'n3']] },
  }
  assert.equal(advice(hub), [])
  assert.match(diagnose(statusOf(hub)).findings[0]?.problem ?? '', 'each other: n1 and n3.')
})

diagnosis('a link shows its carrier, and that of an older node is direct', () => {
  const situation: Situation = {
    n1: { carrier: 'punched' },
    n3: { carrier: 'relayed', relay: 'n1' },
    n4: {},
  }
  const links = clusterChecks(statusOf(situation)).find(({ name }) => name === 'links')
  assert.is(links?.detail, 'from n2: n1 punched, n3 relayed via n1, n4 direct')
})

diagnosis('a step that stops a node or archives its data says which node', () => {
  const commands = Object.values(TABLE).flatMap(([situation]) => commandsOf(situation))
  const local = commands
    .flatMap((one) => one.split(' && '))
    .filter((one) => /^raft-p2p (stop|rejoin|recover)/.test(one))
  assert.ok(local.length > 5)
  for (const one of local) assert.match(one, /^raft-p2p \w+ (n\d|<name>|--data <)/)
})

diagnosis('a copy does not blame its original', () => {
  const [first] = diagnose(statusOf({ ...ALONE, n2: raises('clone') })).findings
  assert.match(first?.problem ?? '', 'this process may be the copy')
})

diagnosis('a hostile member reaches neither the shell nor the terminal', () => {
  const text = "x'; evil $(evil)\x1b[2J\n"
  const alarms = [{ kind: text, detail: text, since: text }]
  const situation = {
    n1: { directory: text, freeBytes: 0, url: text, alarms },
    n3: { ...DOWN, name: text },
  }
  assert.not.match(commandsOf(situation).join(), 'evil')
  for (const screen of [statusScreen, topScreen]) {
    const look = { color: false, isTerminal: true, width: () => 80 }
    assert.not.match(screen(statusOf(situation), look), '\x1b')
  }
})

diagnosis('a screen has colours, and one fault fits on 80 columns and 24 lines', () => {
  const look = { color: false, isTerminal: true, width: () => 80 }
  const lines = statusScreen(statusOf(N3_GONE), look).split('\n')
  assert.ok(lines.length <= 24 && lines.every((line) => line.length <= 80), lines.join('\n'))
  assert.match(statusScreen(statusOf({}), { ...look, color: true }), '\x1b[32mHEALTHY')
  assert.match(statusScreen(statusOf({ n1: raises('clone') }), look), /^DEGRADED.*CRITICAL/)
  assert.match(topScreen(statusOf({}), look), '15 writes/s, 21 reads/s, 3 clients')
})

diagnosis('doctor puts each finding in the place of its check', () => {
  const results = (situation: Situation): string =>
    clusterChecks(statusOf(situation))
      .slice(3)
      .map(({ name, result }) => `${name} ${result}`)
      .join(', ')
  assert.is(results({}), 'clocks ok, topic ok, founders ok, cluster ok')
  assert.is(
    results({ n3: { clockOffsetMs: 9000, ...raises('second-cluster', 'disk-full') } }),
    'clocks failed, topic failed, founders ok, cluster failed',
  )
  assert.is(results(UNFOUNDED), 'clocks skipped, topic ok, founders warning, cluster skipped')
  assert.match(clusterChecks(statusOf(UNFOUNDED))[5]?.detail ?? '', 'Missing: n3')
  const network = (situation: Situation): string[] =>
    clusterChecks(statusOf(situation))
      .slice(0, 3)
      .map(({ name, result }) => `${name} ${result}`)
  assert.equal(network({ ...behindNat({}), electionMs: 1000 }), [
    'nat ok',
    'links ok',
    'timeouts ok',
  ])
  assert.equal(network({ n2: raises('unreachable'), electionMs: 3 }), [
    'nat skipped',
    'links failed',
    'timeouts warning',
  ])
  const { engines } = JSON.parse(readFileSync('package.json', 'utf8'))
  const oldest = Number(/^>=(\d+)\.0\.0$/.exec(engines.node)?.[1])
  const runtimes = [`node ${oldest}.0.0`, `node ${oldest - 1}.9.0`, 'node 9.0.0', 'bun 1.4.5']
  assert.equal(
    runtimes.map((one) => checkRuntime(one, 'linux').result),
    ['ok', 'warning', 'warning', 'ok'],
  )
  for (const version of ['26.3.0', '100.0.0']) {
    assert.is(checkRuntime(`node ${version}`, 'linux').result, 'ok', version)
  }
})

diagnosis('the name of a node that waits does not enter the command that admits it', async () => {
  const status = statusOf({ ...OUTSIDE, name: 'n4; reboot', nodeId: 'ab'.repeat(32) })
  const told = await printLeader(status, { json: false } as View).catch(({ message }) => message)
  assert.match(told, /raft-p2p members add (ab){32}$/)
})

diagnosis('each screen admits a node by its whole key', async () => {
  const nodeId = 'ab'.repeat(32)
  const command = `raft-p2p members add ${nodeId}`
  assert.is(diagnose(statusOf({ ...OUTSIDE, nodeId })).findings[0]?.steps[0]?.command, command)
  const status = async () => statusOf({ applicants: [{ nodeId, name: 'n4', url: null }] })
  const remarks: string[] = []
  const view: Partial<View> = {
    print: async () => {},
    remark: (line) => void remarks.push(plain(line)),
  }
  await showMembers({ status } as ShellClient, view as View)
  assert.is(remarks.at(-1)?.trim(), command)
})

diagnosis.run()
