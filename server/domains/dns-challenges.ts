/**
 * Lets the leader use the DNS hook of any member: the program of `--dns-hook`, which sets the TXT
 * record of an ACME challenge. The leader's request names neither a program nor a record, only an
 * order for a certificate, which the member must find in its own notes.
 */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Runtime } from '../../node/runtime/runtime.ts'
import { type NodeOptions, UsageError } from '../../options/config.ts'
import type { Log } from '../../options/log.ts'
import { MemberCalls, type StreamingNode } from '../../protocol/member-calls.ts'
import type { MemberStatus } from '../../protocol/status.ts'
import { type Challenge, DnsHook } from './dns-hook.ts'
import type { DomainTable } from './domain-table.ts'
import { retryInMs } from './renewal.ts'

export interface DnsChallengesParts {
  readonly node: StreamingNode & { readonly directory: string }
  readonly runtime: Runtime
  readonly options: NodeOptions
  readonly log: Log
}

const PROTOCOL = 'raft-p2p/dns-hook'
/** A member's answers to a poll. Any other answer is the text of a failure. */
const READY = 'ready'
const WAITING = 'waiting'
const UNKNOWN = 'the order has not reached this member'
const POLL_MS = 500
/** How many polls a member may answer with UNKNOWN, which gives it time to apply the order. */
const UNKNOWN_POLLS_MAX = 60

export class DnsChallenges {
  readonly #runtime: Runtime
  readonly #table: DomainTable
  readonly #calls: MemberCalls
  readonly #hook: DnsHook | null = null
  readonly #path: string | null

  constructor({ node, runtime, options, log }: DnsChallengesParts, table: DomainTable) {
    this.#runtime = runtime
    this.#table = table
    this.#calls = new MemberCalls(node)
    this.#path = options.dnsHook && resolve(options.dnsHook)
    if (this.#path === null) return
    this.#hook = new DnsHook({
      path: this.#path,
      timeoutMs: options.dnsTimeoutMs,
      topic: options.topic,
      log,
      directory: node.directory,
      isWanted: (challenge) => this.#isWanted(challenge),
    })
    this.#calls.handle(PROTOCOL, (question) => this.#answer(`${question}`))
  }

  /** Throws if the program of this node's `--dns-hook` does not exist. */
  check(): void {
    if (this.#path !== null && !existsSync(this.#path))
      throw new UsageError(
        `--dns-hook takes the path of a program, but ${this.#path} does not exist`,
      )
  }

  /** The members that are up and have a hook, in the same order for every leader. */
  get members(): MemberStatus[] {
    const { members, reports = [] } = this.#runtime.status()
    return members
      .filter(({ memberId }) => reports.some((one) => one.memberId === memberId && one.hasDnsHook))
      .sort((a, b) => a.memberId - b.memberId)
  }

  /**
   * Asks the members with a hook, one after the other, to set the TXT record. Each removes its
   * record by itself when the order has ended.
   */
  async publish({ domain, answer }: Challenge, signal: AbortSignal): Promise<void> {
    const question = `${domain} ${answer}`
    const self = this.#runtime.status().memberId
    const failures: string[] = []
    for (const { memberId, name } of this.members) {
      let outcome = WAITING
      for (
        let unknown = 0;
        outcome === WAITING || (outcome === UNKNOWN && unknown++ < UNKNOWN_POLLS_MAX);
      ) {
        await pause(POLL_MS, null, { signal })
        if (this.#table.all.get(domain)?.domain.order?.answer !== answer)
          throw new Error('the domain has changed during its order')
        outcome =
          memberId === self
            ? this.#answer(question)
            : await this.#calls
                .ask(memberId, PROTOCOL, [Buffer.from(question)])
                .then(String, ({ message }: Error) => message)
      }
      if (outcome === READY) return
      failures.push(`on ${name}, ${outcome}`)
    }
    throw new Error(failures.join('; ') || 'no member that is up has --dns-hook')
  }

  tick(): void {
    this.#hook?.tick()
  }

  close(): void {
    this.#hook?.close()
  }

  #answer(question: string): string {
    const [domain = '', answer = ''] = question.split(' ')
    if (!this.#isWanted({ domain, answer })) return UNKNOWN
    try {
      return this.#hook?.poll({ domain, answer }) ? READY : WAITING
    } catch (error) {
      return (error as Error).message
    }
  }

  #isWanted({ domain: name, answer }: Challenge): boolean {
    const { domain } = this.#table.all.get(name) ?? {}
    return (
      /^(\*\.)?[\w.-]+$/.test(name) &&
      domain?.challenge === 'dns' &&
      domain.order?.answer === answer &&
      retryInMs(domain, Date.now()) === 0
    )
  }
}
