/**
 * Orders and renews certificates, one at a time. Leadership is the lock, and a compare-and-swap of
 * the domain's note fences a former leader: an order is finalised only after it is in the note.
 */

import type { Log } from '../../options/log.ts'
import { DOMAIN_NOTE, type Domain, FAILURE_CHARS_MAX, validityOf } from '../../protocol/domains.ts'
import { DRILL_NOTE } from '../../protocol/notes.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { DomainTable, KnownDomain } from './domain-table.ts'
import { isDue, isExposed, isOld } from './renewal.ts'

type Changes = { readonly [Field in keyof Domain]?: Domain[Field] | undefined }

/** The pause after an outcome that could not be stored, and so delays no retry by itself. */
const UNSAVED_MS = 60_000

export class Certificates {
  readonly #runtime: Runtime
  readonly #table: DomainTable
  readonly #log: Log
  #running: AbortController | null = null
  #pausedUntilMs = 0

  constructor(runtime: Runtime, table: DomainTable, log: Log) {
    this.#runtime = runtime
    this.#table = table
    this.#log = log
  }

  /** Call it about once a second. */
  tick(): void {
    if (!this.#runtime.isLeader || DRILL_NOTE in this.#runtime.notes) return this.stop()
    if (
      this.#running !== null ||
      performance.now() < this.#pausedUntilMs ||
      !this.#runtime.readiness().ready
    )
      return
    const now = { nowMs: Date.now(), revokedEpoch: this.#revokedEpoch }
    const due = [...this.#table.all.values()].find(({ domain, tls }) => isDue(domain, tls, now))
    if (due === undefined) return
    this.#running = new AbortController()
    const { signal } = this.#running
    void this.#order(due, signal)
      .catch(({ code }) => {
        if (code !== 'compare-failed' && !signal.aborted)
          this.#pausedUntilMs = performance.now() + UNSAVED_MS
      })
      .finally(() => {
        this.#running = null
      })
  }

  stop(): void {
    this.#running?.abort()
  }

  get #revokedEpoch(): number {
    return this.#runtime.replica?.committed?.access?.notesRevokedEpoch ?? 0
  }

  async #order({ name, text, domain }: KnownDomain, signal: AbortSignal): Promise<void> {
    const { acme: directoryUrl = '' } = domain
    const save = async (changes: Changes): Promise<void> => {
      signal.throwIfAborted()
      const next = JSON.stringify({ ...domain, ...changes })
      await this.#runtime.setNote({ name: DOMAIN_NOTE + name, text: next, ifText: text })
      ;[text, domain] = [next, JSON.parse(next)]
    }
    const failureOf = (reason: string): Domain['failure'] => {
      this.#log('warn', 'domain.failed', { domain: name, reason })
      return {
        text: reason.slice(0, FAILURE_CHARS_MAX),
        atMs: Date.now(),
        count: (domain.failure?.count ?? 0) + 1,
      }
    }
    let isIssued = false
    try {
      const { newKey, orderCertificate } = await import('./acme.ts')
      const { epoch } = this.#runtime.clientAccess.present
      const account = this.#accountFor(domain) ?? { key: await newKey(), epoch }
      if (account !== domain.account) await save({ account, order: undefined })
      this.#log('info', 'domain.ordering', { domain: name, authority: directoryUrl })
      const pair = await orderCertificate({
        ...domain,
        name,
        directoryUrl,
        accountKey: account.key,
        signal,
        save: (order) => save({ order }),
      })
      isIssued = true
      const validity = validityOf(pair.cert)
      // Without a failure, a clock that is far ahead would order one certificate after another.
      const failure = isOld(validity, Date.now())
        ? failureOf(
            `a new certificate is already old by the clock of ${this.#runtime.status().name}: set that clock`,
          )
        : undefined
      await save({ certificate: { ...pair, epoch, acme: directoryUrl }, order: undefined, failure })
      this.#log('info', 'domain.certified', {
        domain: name,
        until: new Date(validity.toMs).toISOString(),
      })
    } catch (error) {
      signal.throwIfAborted()
      await save({
        ...(!isIssued && { order: undefined }),
        failure: failureOf((error as Error).message),
      })
    }
  }

  /** Domains share an account, because authorities limit new ones. */
  #accountFor(own: Domain): Domain['account'] {
    return [own, ...Array.from(this.#table.all.values(), ({ domain }) => domain)].find(
      ({ acme, account }) =>
        acme === own.acme && account && !isExposed(account, this.#revokedEpoch),
    )?.account
  }
}
