/**
 * Runs the background work of one node. Each job has its own loop, so that a long repair delays no
 * other.
 */
import { InvariantError } from '../../base/pure/assert.ts'
import type { StoreRecord } from '../../node/state/catalog/records.ts'
import { PointKeeper } from '../points/keeper.ts'
import type { ObjectStore } from '../store.ts'
import { abandonLeftovers, freeGarbage } from './collector.ts'
import { Compactor } from './compactor.ts'
import { Expiry } from './expiry.ts'
import { releaseFallbacks } from './fallback-release.ts'
import { MemberMarks } from './member-marks.ts'
import { Repair } from './repair.ts'
import { scrub } from './scrubber.ts'
import { Sweeper } from './sweeper.ts'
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
  const { disk } = copies.own
  const marks = new MemberMarks(host, copies.own)
  const points = new PointKeeper(host, copies)
  const asMember =
    (work: (store: StoreRecord | null) => Promise<void> | null) => async (): Promise<void> => {
      if (host.view().self === 0) return
      await work(await host.read((catalog) => catalog.store))
    }
  const withBuckets = (job: Job): (() => Promise<void>) =>
    asMember((store) => store && job.run(store))
  const jobs: Readonly<Record<string, () => unknown>> = {
    'the watch on the disk': () => disk.tick(),
    'the check of the disk': asMember(() => disk.examineIfDue()),
    'the check of the members': asMember(() => marks.run()),
    'the expiry of restore points': asMember(() => points.run()),
    repair: withBuckets(new Repair(host, copies, throttle)),
    'the deletion of chunks': withBuckets(new Sweeper(host, copies)),
    compaction: withBuckets(new Compactor(host, copies.own, throttle)),
    scrubbing: withBuckets({ run: (store) => scrub(host, copies, throttle, store) }),
    expiry: withBuckets(new Expiry(host)),
    'the clean-up of failed uploads': withBuckets({
      run: () => abandonLeftovers(host, transfers.pending),
    }),
    'the release of fallbacks': withBuckets({ run: () => releaseFallbacks(host) }),
    'garbage collection': withBuckets({ run: () => freeGarbage(host, copies) }),
  }
  const isRunningAfterPause = (): Promise<boolean> =>
    host.sleep(PAUSE_MS).then(
      () => true,
      () => false,
    )
  const loop = async ([name, job]: [string, () => unknown]): Promise<void> => {
    do {
      try {
        await job()
      } catch (error) {
        if (error instanceof InvariantError) throw error
        host.warn(`${name} will try again`, (error as Error).message)
      }
    } while (await isRunningAfterPause())
  }
  await Promise.all(Object.entries(jobs).map(loop))
}
