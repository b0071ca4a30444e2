/**
 * Orders and renews certificates, one at a time. Leadership is the lock, and a compare-and-swap of
 * the domain's note fences a former leader: an order is finalised only after it is in the note.
 */

import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Log } from '../../options/log.ts'
import { DOMAIN_NOTE, type Domain, FAILURE_CHARS_MAX, validityOf } from '../../protocol/domains.ts'
import { DRILL_NOTE } from '../../protocol/notes.ts'
import type { AcmeError } from './authority.ts'
import type { DnsChallenges } from './dns-challenges.ts'
import type { DomainTable, KnownDomain } from './domain-table.ts'
import { askAgainInMs, isDue, isExposed, isOld, renewalTime } from './renewal.ts'

type Changes = { readonly [Field in keyof Domain]?: Domain[Field] | undefined }

/**
 * The pause after an outcome that could not be stored in the domain's note. Normally the stored
 * failure delays the next attempt.
 */
const UNSAVED_MS = 60_000

export class Certificates {
  readonly #runtime: Runtime
  readonly #table: DomainTable
  readonly #log: Log
  readonly #dns: DnsChallenges
  /** When to ask the CA for the renewal window again, by domain. A new leader asks at once. */
  readonly #asks = new Map<string, { readonly cert: string; readonly atMs: number }>()
  /**
   * For each domain, the certificates ordered since its renewal window was last in the future (see
   * `renewalTime`).
   */
  readonly #orders = new Map<string, number>()
  #running: AbortController | null = null
  #pausedUntilMs = 0

  constructor(runtime: Runtime, table: DomainTable, dns: DnsChallenges, log: Log) {
    this.#dns = dns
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
    const all = [...this.#table.all.values()]
    // An order with the DNS challenge is not tried while no member has a DNS hook. So it begins as
    // soon as such a member is back.
    const due = all.find(
      ({ domain, tls }) =>
        isDue(domain, tls, now) && (domain.challenge !== 'dns' || this.#dns.members.length > 0),
    )
    const next = due ?? all.find((one) => this.#needsWindow(one, now.nowMs))
    if (next === undefined) return
    this.#running = new AbortController()
    const { signal } = this.#running
    void (due ? this.#order(next, signal) : this.#askForWindow(next, signal))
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

  #needsWindow({ name, domain: { acme, certificate }, tls }: KnownDomain, nowMs: number): boolean {
    if (acme === undefined || certificate?.acme !== acme || (tls?.toMs ?? 0) < nowMs) return false
    const ask = this.#asks.get(name)
    return ask?.cert !== certificate.cert || ask.atMs <= performance.now()
  }

  async #askForWindow({ name, text, domain }: KnownDomain, signal: AbortSignal): Promise<void> {
    const { cert = '', acme = '', renewAtMs: before } = domain.certificate ?? {}
    const { renewalInfo } = await import('./acme.ts')
    const info = await renewalInfo(acme, cert, signal).catch(({ message, waitMs }: AcmeError) => {
      signal.throwIfAborted()
      this.#log('warn', 'domain.window-unknown', { domain: name, reason: message })
      return { window: null, waitMs }
    })
    if (info?.window) {
      const nowMs = Date.now()
      if (info.window.fromMs > nowMs) this.#orders.delete(name)
      const renewAtMs = renewalTime(info.window, before, {
        nowMs,
        orders: this.#orders.get(name) ?? 0,
      })
      if (renewAtMs !== before) {
        const next = JSON.stringify({
          ...domain,
          certificate: { ...domain.certificate, renewAtMs },
        })
        await this.#runtime.setNote({ name: DOMAIN_NOTE + name, text: next, ifText: text })
        this.#log('info', 'domain.renewal-planned', {
          domain: name,
          renewAt: new Date(renewAtMs).toISOString(),
          explanation: info.explanation,
        })
      }
    }
    this.#asks.set(name, { cert, atMs: performance.now() + askAgainInMs(info?.waitMs) })
  }

  async #order({ name, text, domain }: KnownDomain, signal: AbortSignal): Promise<void> {
    const { acme: directoryUrl = '' } = domain
    const save = async (changes: Changes): Promise<void> => {
      signal.throwIfAborted()
      const next = JSON.stringify({ ...domain, ...changes })
      await this.#runtime.setNote({ name: DOMAIN_NOTE + name, text: next, ifText: text })
      ;[text, domain] = [next, JSON.parse(next)]
    }
    const failureOf = (reason: string, waitMs = 0): Domain['failure'] => {
      this.#log('warn', 'domain.failed', { domain: name, reason })
      return {
        text: reason.slice(0, FAILURE_CHARS_MAX),
        atMs: Date.now(),
        count: (domain.failure?.count ?? 0) + 1,
        ...(waitMs > 0 && { waitMs }),
      }
    }
    try {
      const { newKey, orderCertificate } = await import('./acme.ts')
      const { epoch } = this.#runtime.clientAccess.present
      const account = this.#accountFor(domain) ?? { key: newKey(), epoch }
      if (account !== domain.account) await save({ account, order: undefined })
      this.#log('info', 'domain.ordering', { domain: name, authority: directoryUrl })
      const pair = await orderCertificate({
        ...domain,
        name,
        directoryUrl,
        accountKey: account.key,
        signal,
        save: (order) => save({ order }),
        publish: (answer) => this.#dns.publish({ domain: name, answer }, signal),
      })
      this.#orders.set(name, (this.#orders.get(name) ?? 0) + 1)
      const validity = validityOf(pair.cert)
      // If a new certificate already looks old, this machine's clock is far ahead. That is recorded
      // as a failure, or the node would order one certificate after another.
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
      const { message, isFinal, waitMs } = error as AcmeError
      await save({ ...(isFinal && { order: undefined }), failure: failureOf(message, waitMs) })
    }
  }

  /** Domains share an account, because CAs limit the creation of accounts. */
  #accountFor(own: Domain): Domain['account'] {
    return [own, ...Array.from(this.#table.all.values(), ({ domain }) => domain)].find(
      ({ acme, account }) =>
        acme === own.acme && account && !isExposed(account, this.#revokedEpoch),
    )?.account
  }
}
