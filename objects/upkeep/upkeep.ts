/**
 * Runs the background work of one node. Each job has its own loop, so that a long repair delays no
 * other.
 */
import { InvariantError } from '../../base/pure/assert.ts'
import type { StoreRecord } from '../catalog/records.ts'
import type { ObjectStore } from '../store.ts'
import { abandonLeftovers, freeGarbage } from './collector.ts'
import { Expiry } from './expiry.ts'
import { MemberMarks } from './member-marks.ts'
import { Repair } from './repair.ts'
import { Scrubber } from './scrubber.ts'
import { Throttle } from './throttle.ts'

const PAUSE_MS = 1000

interface Job {
  run(store: StoreRecord): Promise<void>
}

/**
 * Resolves when the node has stopped and no job touches the disk any more. A job that fails runs
 * again, but a failed assertion rejects at once, because these jobs delete data.
 */
export async function runUpkeep({ host, copies, transfers }: ObjectStore): Promise<void> {
  const throttle = new Throttle(host)
  const jobs: Readonly<Record<string, Job>> = {
    repair: new Repair(host, copies, throttle),
    scrubbing: new Scrubber(host, copies, throttle),
    'the check of the members': new MemberMarks(host),
    expiry: new Expiry(host),
    'the clean-up of failed uploads': { run: () => abandonLeftovers(host, transfers.writing) },
    'garbage collection': { run: () => freeGarbage(host, copies) },
  }
  const isRunningAfterPause = (): Promise<boolean> =>
    host.sleep(PAUSE_MS).then(
      () => true,
      () => false,
    )
  const loop = async ([name, job]: [string, Job]): Promise<void> => {
    do {
      try {
        const store = await host.read((catalog) => catalog.store)
        const { self, members } = host.view()
        if (store !== null && members.some(({ memberId }) => memberId === self))
          await job.run(store)
      } catch (error) {
        if (error instanceof InvariantError) throw error
        host.warn(`${name} will try again`, (error as Error).message)
      }
    } while (await isRunningAfterPause())
  }
  await Promise.all(Object.entries(jobs).map(loop))
}
