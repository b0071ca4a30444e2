/** What the workerd processes of one host share, and the steps that start one. */

import { createHmac } from 'node:crypto'
import { join } from 'node:path'
import type { Client } from '../../client/client.ts'
import { onAbort } from '../../client/signals.ts'
import { alarmIndexIn, systemPrefixOf } from '../../protocol/alarm-index.ts'
import { loopbackKeysOf } from '../../protocol/host-ports.ts'
import { type BlobId, loadBlob } from '../store/blobs.ts'
import { type FunctionRecord, isStoppedIn, keyOf } from '../store/record.ts'
import type { WorkerdSource } from '../store/source.ts'
import { isStateful } from '../store/workerd-bindings.ts'
import { bucketOf, userOf } from './account.ts'
import { findWorkerd, isLastReleaseWorkerd } from './binary.ts'
import { type Functions, serveBindings } from './bindings/server.ts'
import type { WorkerdChild } from './child.ts'
import { AlarmImport } from './cluster/alarm-import.ts'
import { serveBucket } from './cluster/bucket-proxy.ts'
import { Membership } from './cluster/membership.ts'
import { Registry } from './cluster/registry.ts'
import { SharedPeers } from './cluster/shared-peers.ts'
import { mustStayAwake, untilNeeded } from './cluster/sleep.ts'
import { StoredAlarms } from './cluster/stored-alarms.ts'
import { Sweeper } from './cluster/sweeper.ts'
import { assetBytesOf, writeAssets } from './config/assets.ts'
import type { Struct } from './config/capnp.ts'
import { FOLDERS, HOST_SOCKET, planOf } from './config/config.ts'
import type { LateAssets } from './config/late-assets.ts'
import { Folders } from './folder/folders.ts'
import { NodeLink } from './node-link.ts'
import type { Output } from './output.ts'
import { Placement, type PlacementParts } from './placement/placement.ts'
import type { Progress } from './progress-line.ts'
import { withoutUnusedCache } from './unused-cache.ts'

/** The timeouts with which the host ends a stopping instance are all shorter than this one. */
const STOP_MS_MAX = 20 * 60_000
export const LEASE_ENDED = "this node's lease has ended, so other nodes take its objects over"

export class WorkerdEngine {
  readonly #link: NodeLink
  readonly #functions: Functions
  readonly #folders: Folders
  readonly #mend: (name: string, id: string) => void
  readonly #peers: SharedPeers
  readonly #alarms = new Map<string, StoredAlarms>()
  #isDrill = false

  /** `admin` returns the host's current connection. */
  constructor(
    admin: () => Client,
    functions: Functions,
    spareFolder: string,
    mend = (_name: string, _id: string): void => {},
  ) {
    this.#mend = mend
    this.#folders = new Folders(spareFolder)
    this.#link = new NodeLink(admin)
    this.#peers = new SharedPeers(this.#link)
    this.#functions = functions
  }

  /**
   * Starts the process, and returns its place in the function's workerd cluster if the function
   * keeps data in its bucket (cluster/membership.ts). After a failure the caller must kill the
   * child, which frees all that was opened.
   */
  async start(
    child: WorkerdChild,
    record: FunctionRecord,
    source: WorkerdSource,
    output: Output,
    late: LateAssets | null,
  ): Promise<Membership | null> {
    const binary = findWorkerd()
    if (binary instanceof Error) throw binary
    const { name, bindings } = record
    output.metGap = (id) => this.#mend(name, id)
    const link = this.#link
    const ports = await link.ports()
    const load = (id: BlobId): Promise<Uint8Array> => loadBlob(link.admin(), name, id)
    const assetBytes = await assetBytesOf(bindings.assets, load)
    child.makeFolder(await this.#folders.parentFor(record, assetBytes, ports.folder))
    const assetSettings =
      bindings.assets &&
      (await writeAssets(join(child.folder.path, FOLDERS.assets), bindings.assets, load, late))
    // A drill (a test restore of a backup) has the real secrets of outside services, and an object
    // that a request wakes may run its alarm. So nothing that a function does in a drill may leave
    // the cluster.
    const { isDrill = false } = await link.admin().status()
    this.#isDrill = isDrill
    const plan = planOf(record, source, assetSettings ?? '', { isOffline: isDrill })
    const membership = isStateful(bindings.workerd)
      ? await this.#membershipOf(record, child, output)
      : null
    const close = await serveBindings(join(child.folder.shortPath, HOST_SOCKET), {
      name,
      targets: plan.targets,
      functions: this.#functions,
      gate: membership?.gate,
      openClient: () => link.clientOf(name),
      log: output.printed,
    })
    void child.ended.then(close)
    const cluster =
      membership === null ? undefined : await this.#clusterOf(name, child, membership, output)
    const needed = cluster === undefined ? plan : withoutUnusedCache(plan, source)
    await child.start({ binary, plan: needed, cluster, output })
    this.#folders.tend(record, child, output)
    void late?.fetchUntil(child.ended, (line) => output.printed(line))
    let told: Promise<unknown> = Promise.resolve()
    membership?.followMoves((isMoving) => {
      told = told.then(() => child.ask('/moving', `${isMoving}`)).catch(() => {})
    })
    await membership?.ready()
    return membership
  }

  placementOf(parts: Omit<PlacementParts, 'link'>): Placement {
    return new Placement({ ...parts, link: this.#link })
  }

  mustStayAwake(name: string, child: WorkerdChild, withinMs: number): Promise<boolean> {
    return mustStayAwake(this.#alarmsOf(name), join(child.folder.path, FOLDERS.objects), withinMs)
  }

  /** Waits while a function may sleep. */
  async untilNeeded(name: string, end: AbortSignal): Promise<void> {
    const registry = new Registry(this.#link.admin, (await this.#link.ports()).sharedKey)
    await untilNeeded(this.#alarmsOf(name), registry, name, end)
  }

  async reportProgress({ key, lease, done }: Progress): Promise<void> {
    await this.#link.admin().put(key, `${done}`, { lease })
  }

  /** Lets the other hosts take over at once. */
  close(): Promise<void> {
    return this.#peers.close()
  }

  #alarmsOf(name: string): StoredAlarms {
    const link = this.#link
    const parts = {
      bucket: bucketOf(name),
      indexFolder: () => alarmIndexIn(systemPrefixOf(this.#isDrill)),
      admin: link.admin,
      openClient: () => link.clientOf(name),
      makeFolder: async () => this.#folders.scratch((await link.ports()).folder),
    }
    return this.#alarms.getOrInsertComputed(name, () => new StoredAlarms(parts))
  }

  async #membershipOf(
    record: FunctionRecord,
    child: WorkerdChild,
    output: Output,
  ): Promise<Membership> {
    const membership = await this.#peers.use((peers) => new Membership(peers, record, child.failed))
    const cancel = onAbort(membership.lease.ended, () => child.kill(LEASE_ENDED))
    const ended = new AbortController()
    const log = (line: string): void => output.printed(line)
    const alarms = this.#alarmsOf(record.name)
    const parts = { end: ended.signal, admin: this.#link.admin, membership, alarms, child, log }
    const upkeep = Promise.all([
      new Sweeper(parts).run(),
      this.#isDrill || isLastReleaseWorkerd() ? null : new AlarmImport(parts).run(),
    ])
    void child.ended.then(async () => {
      cancel()
      ended.abort()
      await upkeep
      await membership.leave()
    })
    return membership
  }

  async #clusterOf(
    name: string,
    child: WorkerdChild,
    membership: Membership,
    output: Output,
  ): Promise<Struct> {
    const { s3, sharedKey, bucketSecret, storesAlarmIndex } = await this.#link.ports()
    if (!storesAlarmIndex && !isLastReleaseWorkerd())
      throw new Error(
        'this workerd needs a node of 0.8.0 or later. Upgrade the node, and restart it',
      )
    const key = createHmac('sha256', sharedKey).update(name).digest('hex')
    const advertise = await membership.join(output.peerPort, key)
    // `undo` first marks the function as stopped, and then looks for instances in the registry.
    // This instance has registered and now looks for the mark, so at least one of the two sees the
    // other.
    if (isStoppedIn((await this.#link.admin().get(keyOf(name))) ?? ''))
      throw new Error('it has been stopped')
    const { accessKey, secretKey } = loopbackKeysOf(userOf(name), bucketSecret)
    const endpoint = await serveBucket({
      port: s3,
      child,
      gate: membership.gate,
      hidesAlarms: this.#isDrill,
      address: advertise,
      expiryMs: (record) => membership.expiryMsOf(record),
      unlisted: () => membership.unlisted,
      isCurrent: (record, etag) => membership.isCurrent(record, etag),
      claimed: () => membership.countClaim(),
    })
    return {
      bucket: `s3://${bucketOf(name)}`,
      bucketOptions: [
        `aws_endpoint=${endpoint}`,
        'aws_region=auto',
        `aws_access_key_id=${accessKey}`,
        `aws_secret_access_key=${secretKey}`,
      ],
      address: '127.0.0.1:0',
      advertise,
      stopTimeoutMs: STOP_MS_MAX,
      key,
    }
  }
}
