/**
 * An operator who does what a finding says. Names and commands are read from its text, as a person
 * would read them.
 */

import type { Finding } from '../../../diagnosis/diagnosis.ts'
import { archive } from '../../../directory/directory.ts'
import { encodeChangeRequest } from '../../../node/members/change-request.ts'
import { appliedOptions } from '../../../node/runtime/replica-options.ts'
import { readState } from '../../../node/snapshots/reseed.ts'
import { reseed } from '../../../node/snapshots/reseed-directory.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { type IdentityRecord, readIdentity } from '../../../node/storage/identity.ts'
import { storageIn } from '../../../node/storage/open-storage.ts'
import type { DiskFate } from '../../../node/testing/sim-disk.ts'
import { DATA_DIRECTORY, type SimMachine } from '../../../node/testing/sim-machine.ts'
import { LIMITS } from '../../../options/limits.ts'
import { App } from '../apps/app.ts'
import { wrong } from '../failure.ts'
import type { Site } from './site.ts'

type Remedy = (site: Site, words: readonly string[]) => unknown

/**
 * The first step of the finding that matches one of these is performed. The operator knows that no
 * lost volume comes back.
 */
const REMEDIES: readonly (readonly [RegExp, Remedy])[] = [
  [/^On (.*), start the node as before/, start],
  [/^Bring (.*) back\./, start],
  [/^Wait until .* has caught up/, () => {}],
  [/^On (\w+), see which disk it is/, makeRoom],
  [/: raft-p2p members replace (\d+) --with (\d+)$/, replace],
  [/^On the machine of the copy, .*: raft-p2p rejoin /, retireCopy],
  [/^Otherwise stop all nodes, and make a new cluster on (\w+)\..*: raft-p2p recover \1/, recover],
]

export async function follow(site: Site, { kind, problem, steps }: Finding): Promise<void> {
  for (const { text, command } of steps) {
    const line = command === null ? text : `${text}: ${command}`
    for (const [pattern, remedy] of REMEDIES) {
      const [whole, ...words] = pattern.exec(line) ?? []
      if (whole === undefined) continue
      site.world.tell(() => `OPERATOR reads "${problem}" and follows "${line}"`)
      site.world.count(`operated clusters: a remedy for ${kind}`)
      await remedy(site, words)
      return
    }
  }
  wrong('remedy', `the finding ${kind} has no step that an operator can follow: ${problem}`)
}

function named({ machines }: Site, text = ''): SimMachine[] {
  const names = text.split(/, | and /)
  return machines.filter(({ options }) => names.includes(options.name))
}

function start(site: Site, [names]: readonly string[]): void {
  for (const machine of named(site, names)) {
    machine.start()
    // `join` says so, and waits for room.
    if (machine.refusal?.code === 'disk-full') machine.mood.fullPpm = 0
  }
}

function makeRoom(site: Site, [name]: readonly string[]): void {
  for (const { mood } of named(site, name)) mood.fullPpm = 0
}

function replace(site: Site, [id = '', heir = '']: readonly string[]): void {
  const body = encodeChangeRequest({ verb: 'replace', id, with: heir })
  site.ask({ type: 'change', body, timeoutMs: 5000 }, () => {})
}

function retireCopy({ spare }: Site): void {
  spare.kill('killed')
}

async function recover(site: Site, [name]: readonly string[]): Promise<void> {
  const { world, machines } = site
  const [survivor] = named(site, name)
  if (survivor === undefined) return wrong('remedy', `${name} is no machine of the cluster`)
  for (const machine of machines) machine.kill('killed')
  const { disk } = survivor
  const command = new App('recover', { clockPpm: 1_000_000, sleeps: false }, world)
  const fate: DiskFate = {
    background: () => 100,
    immediate: () => 0,
    boundary: () => true,
    later: (delayUs, run) => void command.after(delayUs / 1000, run),
  }
  for (const machine of machines) machine.disk.attach(fate)
  let isDone = false
  command.run(async () => {
    const identity = readIdentity(disk, DATA_DIRECTORY) as IdentityRecord
    const storage = storageIn(disk, DATA_DIRECTORY, identity)
    const options = appliedOptions(new KvMachine(), LIMITS)
    const log = storage.openLog('open')
    const old = await readState(log, storage.openSnapshots(), identity.clusterId ?? '', options)
    await new Promise<void>((resolve) => log.close(resolve))
    const made = { clusterId: world.dice.hex(32), urls: [], reason: 'recovered' }
    await reseed({ disk, directory: DATA_DIRECTORY, identity, ...made }, old)
    isDone = true
  })
  await site.expect({ check: 'remedy', withinMs: 10_000 }, () => (isDone ? null : 'recover hangs'))
  for (const machine of machines) {
    if (machine !== survivor) archive(machine.disk, DATA_DIRECTORY)
    machine.disk.detach('killed')
    // They start with an invitation.
    machine.mayFound = false
    machine.start()
  }
}
