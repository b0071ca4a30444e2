/**
 * Backs the cluster up, writes more objects, and restores the backup. The disks then hold chunks
 * that the catalog does not know.
 */
import { archive } from '../../../directory/directory.ts'
import { appliedOptions } from '../../../node/runtime/replica-options.ts'
import { readState } from '../../../node/snapshots/reseed.ts'
import { reseed } from '../../../node/snapshots/reseed-directory.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { type IdentityRecord, readIdentity } from '../../../node/storage/identity.ts'
import { storageIn } from '../../../node/storage/open-storage.ts'
import { type DiskFate, SimDisk } from '../../../node/testing/sim-disk.ts'
import { DATA_DIRECTORY } from '../../../node/testing/sim-machine.ts'
import { LIMITS } from '../../../options/limits.ts'
import type { Server, Site } from './site.ts'
import type { Workload } from './workload.ts'

const FORGOTTEN = 4

export async function restoreOlderBackup(site: Site, workload: Workload): Promise<void> {
  const { world, servers, oracle } = site
  const first = site.leader as Server
  const backup = new SimDisk(world.dice)
  first.machine.disk.copyTo(backup)
  for (let left = FORGOTTEN; left > 0; left--) workload.startForgotten()
  await site.expect('requests', 10_000, () => site.unfinished)

  world.tell(() => `RESTORE on ${first.name}`)
  for (const server of servers) site.kill(server, 'killed')
  oracle.isHeld = true
  const isDone = reseedOn(site, first, backup)
  await site.expect('restore', 10_000, () => (isDone() ? null : 'the restore hangs'))
  for (const { machine } of servers) {
    if (machine !== first.machine) archive(machine.disk, DATA_DIRECTORY)
    machine.disk.detach('killed')
    machine.mayFound = false
    machine.start()
  }
  world.count('a backup is restored')
}

/**
 * Begins a new cluster on a stopped machine from the state on `backup`. Returns a check of its end.
 */
export function reseedOn(
  { world, servers, director }: Site,
  first: Server,
  backup: SimDisk,
): () => boolean {
  const fate: DiskFate = {
    background: () => 100,
    immediate: () => 0,
    boundary: () => true,
    later: (delayUs, run) => void director.after(delayUs / 1000, run),
  }
  for (const disk of new Set([backup, ...servers.map(({ machine }) => machine.disk)]))
    disk.attach(fate)
  let isDone = false
  director.after(0, async () => {
    const identity = readIdentity(backup, DATA_DIRECTORY) as IdentityRecord
    const storage = storageIn(backup, DATA_DIRECTORY, identity)
    const options = appliedOptions(new KvMachine(), LIMITS)
    const old = await readState(
      storage.openLog('open'),
      storage.openSnapshots(),
      identity.clusterId ?? '',
      options,
    )
    const made = { clusterId: world.dice.hex(32), urls: [], reason: 'restored' }
    await reseed({ disk: first.machine.disk, directory: DATA_DIRECTORY, identity, ...made }, old)
    isDone = true
  })
  return () => isDone
}
