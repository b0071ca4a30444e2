/**
 * Has the node delete the empty Durable Objects that earlier instances of a function have left in
 * its bucket (objects/databases/empty-databases.ts).
 *
 * An object of a running instance cannot be deleted. So a busy function, which never sleeps, gets
 * new instances before its empty objects fill the state.
 */
import type { Client } from '../../../client/client.ts'
import { SYSTEM_CLOCK } from '../../../client/coordination/clock.ts'
import { askFiles } from '../../../client/file-requests.ts'
import { accessOf } from '../../../hosting/access.ts'
import { addVersion } from '../../store/versions.ts'
import { bucketOf } from '../account.ts'
import type { Membership } from './membership.ts'
import type { StoredAlarms } from './stored-alarms.ts'

const CHECK_MS = 5000
/** After each page of objects, a sweep pauses this many times as long as the page has taken. */
const PAUSE_FACTOR = 4
/** A page of the sweep has fewer objects than this. */
const SPARED_MAX = 200
/** An empty object takes up to this much of the state. */
const OBJECT_BYTES = 1200
/**
 * Once the state is half full, the empty objects that a function's running instances own may take
 * this share of its limit. Beyond it, the instances are replaced.
 */
const OWNED_SHARE_MAX = 0.1
/**
 * Several hosts create objects. So each counts the empty ones again after its own instance has
 * *claimed* (become the owner of) this share of the number of empty objects that OWNED_SHARE_MAX
 * allows.
 */
const RECOUNT_SHARE = 0.25

export interface SweeperParts {
  readonly end: AbortSignal
  readonly admin: () => Client
  readonly membership: Membership
  readonly alarms: StoredAlarms
  readonly log: (line: string) => void
}

export class Sweeper {
  readonly #parts: SweeperParts
  /** The set of instances with which the last sweep was completed. */
  #swept = ''
  /** The instance's count of claims at the last look at the state's size, and at the last sweep. */
  readonly #claims = { seen: 0, swept: 0 }

  constructor(parts: SweeperParts) {
    this.#parts = parts
  }

  /**
   * It never rejects. The instance must stay registered until it resolves: a vacuum and an undo
   * wait for that before they change the files.
   */
  async run(): Promise<void> {
    const { end } = this.#parts
    while (!end.aborted) {
      const instances = this.#instances
      // During this pause, the hosts mark the records of ended instances as expired
      // (node-records.ts).
      await SYSTEM_CLOCK.wait(CHECK_MS, end)
      if (instances !== null && instances === this.#instances)
        await this.#sweepIfDue(instances).catch(() => {})
    }
  }

  get #instances(): string | null {
    return this.#parts.end.aborted ? null : this.#parts.membership.steadyInstances
  }

  /**
   * New objects become deletable only when an instance ends, so one host sweeps once for each set
   * of instances.
   */
  async #sweepIfDue(instances: string): Promise<void> {
    const { instance, claims } = this.#parts.membership
    const ownedMax = claims > this.#claims.seen ? await this.#ownedMax() : Number.POSITIVE_INFINITY
    const isNewSet = instances !== this.#swept && instances.split(',')[0] === instance.address
    if (isNewSet || claims - this.#claims.swept >= RECOUNT_SHARE * ownedMax) {
      const owned = await this.#sweep(instances)
      if (owned === null) return
      this.#swept = instances
      this.#claims.swept = claims
      // An undo may hold the function's lock until `run` has resolved, so this is not awaited.
      if (owned >= ownedMax) this.#replaceInstances(owned).catch(() => {})
    }
    this.#claims.seen = claims
  }

  async #ownedMax(): Promise<number> {
    const { state } = await this.#parts.admin().status()
    if (!state || state.bytes < state.bytesMax / 2) return Number.POSITIVE_INFINITY
    return (OWNED_SHARE_MAX * state.bytesMax) / OBJECT_BYTES
  }

  /** Returns how many empty objects running instances own, or null if the instances change. */
  async #sweep(instances: string): Promise<number | null> {
    const { admin, membership, end } = this.#parts
    const bucket = bucketOf(membership.instance.name)
    // After a crash, the index may still have an alarm of an empty object. If that object began
    // anew, its sessions would count from 1 again, and the index would take its alarms for
    // outdated.
    const indexed = [...(await this.#parts.alarms.indexed(end)).keys()].sort()
    let owned = 0
    for (let after = ''; instances === this.#instances;) {
      const startMs = performance.now()
      const spared = indexed
        .values()
        .filter((folder) => folder > after || after.startsWith(folder))
        .take(SPARED_MAX)
        .toArray()
      const page = await askFiles(admin(), 'sweep', { bucket, after, spared }).catch(() => null)
      if (page !== null) {
        owned += page.head.owned
        if (page.head.next === null) return owned
        after = page.head.next
      }
      const pauseMs = page !== null ? PAUSE_FACTOR * (performance.now() - startMs) : CHECK_MS
      await SYSTEM_CLOCK.wait(pauseMs, end)
    }
    return null
  }

  /**
   * Deploys the same code as a new version, which makes all hosts hand over without a failed
   * request.
   */
  async #replaceInstances(owned: number): Promise<void> {
    const { admin, membership, log } = this.#parts
    const { name, version } = membership.instance
    const record = await addVersion(await accessOf(admin()), name, (present) => {
      if (present.version !== version) throw new Error('another version has been stored')
      return present
    })
    log(`it restarts as version ${record.version}, so that ${owned} empty objects leave the state`)
  }
}
