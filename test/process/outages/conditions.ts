/** The rows of the table. Each provokes a condition, and returns what ends it. */
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/process/harness.ts'
import { saturateUplink } from '../../support/process/uplink.ts'
import type { Fleet, Member } from './fleet.ts'

export interface Condition {
  /** What a service that fails must say. Without it, none may fail. */
  readonly cause?: RegExp
  /** On several machines more may work than the row says, because a log can regain room. */
  readonly isWorstCase?: boolean
  readonly begin: (fleet: Fleet) => Promise<() => unknown>
  /** Uses up what room is left. It runs again after the restart, which may have freed some. */
  readonly exhaust?: (fleet: Fleet) => Promise<void>
}

const FULL_DISK = /disk.*(full|no room|reserved for the log)|(full|no room).*disk/is

let fillerCount = 0

/** Another program takes each block of these disks, also those that become free. */
function keepFull(disks: readonly string[]): () => void {
  const fillers = disks.map((disk) => join(disk, 'filler'))
  const fill = (): void => {
    for (const path of fillers)
      spawnSync('dd', ['if=/dev/zero', `of=${path}`, 'bs=64k', 'oflag=append', 'conv=notrunc'])
  }
  fill()
  const timer = setInterval(fill, 500).unref()
  return () => {
    clearInterval(timer)
    for (const path of fillers) rmSync(path)
  }
}

async function fillDataDisks({ db }: Fleet, members: readonly Member[]) {
  const end = keepFull(members.map(({ dataDisk }) => dataDisk))
  return async () => {
    end()
    await eventually('a delete', () => db.delete('filler').catch(() => null))
  }
}

/** A log first uses the room that its files have. */
async function fillLogs({ db, members }: Fleet): Promise<void> {
  await eventually('that most logs stop', () =>
    db.put('filler', 'f'.repeat(500_000), { timeoutMs: 3000 }).then(
      () => false,
      async () => {
        const all = await Promise.all(members.map(({ app }) => app.node.status()))
        // A member that has started on a full disk links to no other.
        const stopped = all.filter(
          ({ memberId, reports = [], leaderId }) =>
            (members.length > 1 && leaderId === null) ||
            reports.some((one) => one.memberId === memberId && one.isLogFull),
        )
        return 2 * stopped.length > members.length
      },
    ),
  )
}

async function turnOff(members: readonly Member[]): Promise<() => void> {
  for (const { app } of members) await app.killAll()
  return () => {
    for (const { app } of members) app.node.restart()
  }
}

/**
 * A leader whose own log still has room serves reads until it loses its quorum once. Which log
 * fills first is chance, so the table shows the worse case.
 */
async function unseatLeader(members: readonly Member[]): Promise<void> {
  const nodes = members.map(({ app }) => app.node)
  const roles = await Promise.all(nodes.map((node) => node.status()))
  const [leader] = nodes.filter((_, at) => roles[at]?.role === 'leader')
  if (leader === undefined) return
  const others = nodes.filter((node) => node !== leader)
  for (const { running } of others) running.signal('SIGSTOP')
  await eventually('no leader', async () => (await leader.status()).role !== 'leader')
  for (const { running } of others) running.signal('SIGCONT')
}

async function silenceNames({ members }: Fleet, count: 0 | 1 | 2): Promise<void> {
  await Promise.all(members.map(({ names }) => names.turnOff(count)))
}

export const CONDITIONS = {
  'a full state': {
    cause: /max-state/,
    begin:
      async ({ db }) =>
      () =>
        db.deleteRange({ prefix: 'filler/' }),
    async exhaust({ db }) {
      for (const bytes of [100_000, 5000, 200, 0]) {
        const isRefused = (): Promise<boolean> =>
          db.put(`filler/${fillerCount++}`, 'f'.repeat(bytes)).then(
            () => false,
            (error) => error.code === 'quota',
          )
        await eventually('a full state', isRefused)
      }
    },
  },
  'a full data disk': {
    cause: FULL_DISK,
    isWorstCase: true,
    begin: (fleet) => fillDataDisks(fleet, fleet.members),
    async exhaust(fleet) {
      await fillLogs(fleet)
      await unseatLeader(fleet.members)
    },
  },
  "full data disks but the leader's": {
    cause: FULL_DISK,
    isWorstCase: true,
    async begin(fleet) {
      const leader = fleet.members[1] as Member
      await fleet.first.app.raft('leader', 'transfer', (await leader.app.node.status()).name)
      return fillDataDisks(
        fleet,
        fleet.members.filter((one) => one !== leader),
      )
    },
    exhaust: fillLogs,
  },
  'a full disk for files': {
    cause: /no room|full/i,
    begin: async ({ members }) => keepFull(members.map(({ filesDisk }) => filesDisk)),
  },
  'a saturated uplink': {
    begin: ({ first, outsider }) => saturateUplink(first.machine, outsider),
  },
  'one member down': {
    async begin({ members }) {
      const roles = await Promise.all(members.map(({ app }) => app.node.status()))
      return turnOff([members[roles[2]?.role === 'leader' ? 2 : 1] as Member])
    },
  },
  'no majority': {
    cause: /majority|quorum/i,
    async begin({ members, first }) {
      const end = await turnOff(members.slice(1))
      await eventually('no leader', async () => (await first.app.node.status()).leaderId === null)
      return end
    },
  },
  'no internet': {
    async begin(fleet) {
      fleet.home.cut()
      await silenceNames(fleet, 2)
      await sleep(1000)
      return () => {
        fleet.home.heal()
        return silenceNames(fleet, 0)
      }
    },
  },
  'slow DNS': {
    async begin(fleet) {
      await silenceNames(fleet, 1)
      return () => silenceNames(fleet, 0)
    },
  },
} satisfies Record<string, Condition>
