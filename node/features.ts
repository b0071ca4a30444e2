/**
 * The parts of a node beyond consensus and the client port, such as files, functions and backups.
 * server/node-features.ts builds each and adds it here. `Features` then calls the hooks that it
 * has.
 */
import type { CertificatePair } from './gateway/certificate.ts'
import type { Alarms } from './runtime/monitors/alarms.ts'
import type { Gauged } from './runtime/monitors/member-reports.ts'
import type { Backup, NodeStatus } from './service.ts'

export interface Feature {
  /**
   * Opens the feature's ports. If that fails, all features are closed and the node does not start.
   */
  listen?(tls: CertificatePair | null): Promise<void>
  /** Runs about once a second, until the node begins to stop. It must not throw or reject. */
  tick?(): void
  /** Returns the feature's fields of this node's status. `rest` has the fields of consensus. */
  status?(rest: NodeStatus): Partial<NodeStatus>
  /** Returns the feature's fields of the report that this node sends to all members. */
  report?(): Partial<Gauged>
  /**
   * Raises or clears the feature's alarms. This runs at each tick of consensus, so it must be
   * cheap.
   */
  showAlarms?(alarms: Pick<Alarms, 'show'>): void
  /**
   * The feature's admin operations, declared as the `Handlers` of its rows in protocol/admin/. The
   * role and the arguments are checked before one runs.
   */
  readonly operations?: Readonly<Record<string, (args: never) => Promise<unknown>>>
  /** Wraps every admin operation, which it may refuse by not calling `run`. */
  guard?(name: string, args: unknown, run: () => Promise<unknown>): Promise<unknown>
  /**
   * Adds the feature's data to a snapshot that a client has asked for. Closing the result closes
   * `snapshot`.
   */
  completeSnapshot?(snapshot: Backup, signal: AbortSignal): Promise<Backup>
  /** Takes the node's renewed certificate. */
  renewCertificate?(tls: CertificatePair): void
  /** Runs when the cluster's valid tokens have changed. */
  renewTokens?(): void
  /**
   * Ends the feature's background work, as the first step of stopping. Requests are still served.
   */
  drain?(): void
  /**
   * Closes the feature's ports at once. The node awaits the result only after consensus has
   * stopped, so the promise may wait for work that ends only then.
   */
  close?(): void | Promise<void>
}

export class Features implements Required<Omit<Feature, 'operations'>> {
  readonly #all: Feature[] = []

  /** A feature may use those that were added before it: they listen first, and close last. */
  add<Added extends Feature>(feature: Added): Added {
    this.#all.push(feature)
    return feature
  }

  async listen(tls: CertificatePair | null): Promise<void> {
    for (const one of this.#all) await one.listen?.(tls)
  }

  tick(): void {
    for (const one of this.#all) one.tick?.()
  }

  status(rest: NodeStatus): Partial<NodeStatus> {
    return Object.assign({}, ...this.#all.map((one) => one.status?.(rest)))
  }

  report(): Partial<Gauged> {
    return Object.assign({}, ...this.#all.map((one) => one.report?.()))
  }

  showAlarms(alarms: Pick<Alarms, 'show'>): void {
    for (const one of this.#all) one.showAlarms?.(alarms)
  }

  /** Returns null if no feature has the operation. */
  admin(name: string, args: unknown): Promise<unknown> | null {
    const owner = this.#all.find(({ operations = {} }) => Object.hasOwn(operations, name))
    return owner?.operations?.[name]?.(args as never) ?? null
  }

  guard(name: string, args: unknown, run: () => Promise<unknown>): Promise<unknown> {
    const wrap =
      (inner: typeof run, one: Feature): typeof run =>
      () =>
        one.guard?.(name, args, inner) ?? inner()
    return this.#all.reduceRight(wrap, run)()
  }

  async completeSnapshot(snapshot: Backup, signal: AbortSignal): Promise<Backup> {
    let whole = snapshot
    for (const one of this.#all) whole = (await one.completeSnapshot?.(whole, signal)) ?? whole
    return whole
  }

  renewCertificate(tls: CertificatePair): void {
    for (const one of this.#all) one.renewCertificate?.(tls)
  }

  renewTokens(): void {
    for (const one of this.#all) one.renewTokens?.()
  }

  drain(): void {
    for (const one of this.#all.toReversed()) one.drain?.()
  }

  async close(): Promise<void> {
    await Promise.all(this.#all.toReversed().map((one) => one.close?.()))
  }
}
