/** Notes, alerts and the limit of memory, while machines lose power. */

import { encodeChangeRequest } from '../../../node/members/change-request.ts'
import { stateRoomOf } from '../../../options/memory.ts'
import { isSender, Ledger } from '../../../server/alerts/ledger.ts'
import { wrong } from '../failure.ts'
import type { Site } from './site.ts'

const AFTER_MS = 5000

/** Callers race to extend one note. Each acknowledged change must be in it at the end. */
async function racingNotes(site: Site): Promise<void> {
  const { dice } = site.world
  const texts = () => site.running.map(({ process }) => process?.runtime?.notes.race ?? '')
  const acknowledged: string[] = []
  for (let round = 1; round <= 120; round++) {
    // Some callers have read the note long ago.
    const ifText = dice.pick([...texts(), acknowledged.at(-2) ?? ''])
    const access = { type: 'note', name: 'race', text: `${ifText}${round} `, ifText } as const
    site.ask(
      { type: 'change', body: encodeChangeRequest({ verb: 'access', access }), timeoutMs: 3000 },
      ({ ok }) => void (ok && acknowledged.push(access.text)),
    )
    await site.wait(dice.pick([1, 10, 500]))
    const victim = round % 30 === 0 ? site.leader : null
    victim?.kill('powerCut')
    victim?.start()
  }
  await site.expect({ check: 'notes', withinMs: 30_000 }, () =>
    acknowledged.length > 5 &&
    texts().every((text) => acknowledged.every((one) => text.startsWith(one)))
      ? null
      : `the note is ${texts()}, after ${acknowledged}`,
  )
}

/** The smallest voter limits the state, also while it is down and the others restart. */
async function smallVoter(site: Site): Promise<void> {
  const { dice } = site.world
  const small = dice.pick(site.machines)
  const smallBytes = dice.pick([1, 2]) * 2 ** 20
  const restart = (memoryOf: (machine: typeof small) => number): Promise<void> => {
    for (const machine of site.machines) {
      machine.kill('killed')
      machine.memoryBytes = memoryOf(machine)
      machine.start()
    }
    return site.wait(15_000)
  }
  const largest = (): number =>
    Math.max(...site.running.map((one) => site.statusOf(one)?.state?.bytes ?? 0))
  const room = stateRoomOf(smallBytes)
  await restart((machine) => (machine === small ? smallBytes : 2 ** 33))
  small.kill('powerCut')
  for (let round = 1; round <= 120; round++) {
    for (const key of ['a', 'b', 'c']) site.put(`${key}${round}`, dice.between(2000, 6000))
    await site.wait(dice.pick([10, 500, 1000]))
    if (largest() > room) wrong('memory', `the state has ${largest()} bytes, with room for ${room}`)
    for (const victim of round % 30 === 15 ? site.running : []) {
      victim.kill('powerCut')
      victim.start()
    }
  }
  if (largest() < 0.9 * room) wrong('memory', `writes were refused at ${largest()} of ${room}`)
  await restart(() => 2 ** 33)
  await site.expect(
    { check: 'memory', withinMs: 30_000 },
    () => (largest() > room ? null : 'more memory has not lifted the limit'),
    () => site.put('more', 20_000),
  )
}

/** A limit that meets a larger state begins above it, and no restart or election moves it. */
async function outgrownVoters(site: Site): Promise<void> {
  const { dice } = site.world
  const states = () => site.running.flatMap((one) => site.statusOf(one)?.state ?? [])
  const largest = (): number => Math.max(0, ...states().map(({ bytes }) => bytes))
  const restart = (memoryBytes: number): Promise<void> => {
    for (const machine of site.machines) {
      machine.kill('powerCut')
      machine.memoryBytes = memoryBytes
      machine.start()
    }
    return site.wait(15_000)
  }
  let keys = 0
  const growTo = (bytes: number): Promise<void> =>
    site.expect(
      { check: 'memory', withinMs: 120_000 },
      () => (largest() >= bytes ? null : `writes were refused at ${largest()} of ${bytes}`),
      () => site.put(`grown${keys++}`, dice.between(2000, 4000)),
    )
  await growTo(2 * stateRoomOf(2 ** 20))
  await restart(2 ** 20)
  const begun = largest()
  const limit = states()[0]?.bytesMax ?? 0
  if (limit > 1.5 * begun) wrong('memory', `a state of ${begun} bytes got the limit ${limit}`)
  for (const factor of [1.05, 1.15]) {
    await growTo(factor * begun)
    await restart(2 ** 20)
    for (const { bytesMax } of states())
      if (bytesMax !== limit) wrong('memory', `the limit moved from ${limit} to ${bytesMax}`)
  }
  await restart(2 ** 33)
}

async function alertedOutage(site: Site): Promise<void> {
  const { dice, timeline } = site.world
  const ledgers = site.machines.map(() => new Ledger())
  const sent: string[] = []
  const watch = async (): Promise<void> => {
    for (let seconds = 0; seconds < 30; seconds++) {
      for (const machine of site.running) {
        const status = site.statusOf(machine)
        const ledger = ledgers[machine.index] as Ledger
        if (status === null) continue
        for (const { index } of site.running) ledger.merge(ledgers[index]?.entries)
        const due = ledger.due(status, { nowMs: timeline.nowMs, afterMs: AFTER_MS })
        if (!isSender(status)) continue
        sent.push(...due.map(({ alert }) => `${alert.state} ${alert.kind}`))
        ledger.merge(due.map(({ entry }) => entry))
      }
      await site.wait(1000)
    }
  }
  const majority = dice.shuffle([...site.machines]).slice(site.machines.length >> 1)
  const groups = [majority.slice(0, 1), majority.slice(1)]
  for (const group of groups) {
    for (const machine of group) machine.kill('powerCut')
    await watch()
  }
  for (const group of groups.reverse()) {
    for (const machine of group) machine.start()
    await watch()
  }
  const wanted = 'firing member-down,firing no-quorum,resolved no-quorum,resolved member-down'
  await site.expect({ check: 'alerts', withinMs: 0 }, () =>
    `${sent}` === wanted ? null : `the alerts were ${sent}`,
  )
}

export const UNATTENDED: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  'racing notes': racingNotes,
  'a small voter': smallVoter,
  'outgrown voters': outgrownVoters,
  'an outage with alerts': alertedOutage,
}
