/** One function on this machine: its process, its schedule and the changes that it hears of. */
import { setTimeout as pause } from 'node:timers/promises'
import type { TlsTrust } from '../../client/node.ts'
import type { Access } from './access.ts'
import { FunctionProcess } from './function-process.ts'
import { FUNCTIONS_PREFIX, type FunctionRecord, keyOf, scheduleNameOf, textOf } from './record.ts'
import { sourceOf } from './source.ts'

export interface FunctionParts {
  /** How functions reach the cluster. */
  readonly urls: readonly string[]
  readonly tls: TlsTrust
  /** What functions print, and what happens to them. */
  readonly log: (name: string, line: string) => void
}

export interface Deployment {
  readonly record: FunctionRecord
  /** Of the record's key. */
  readonly revision: number
  /** The record was signed with its admin token. */
  readonly access: Access
}

/** A function that has just been deployed, or whose process has just ended, is waited for. */
const READY_MS_MAX = 10_000
const RESTART_MS_MIN = 500
const RESTART_MS_MAX = 30_000

export class DeployedFunction {
  deployment: Deployment
  readonly #parts: FunctionParts
  #process: Promise<FunctionProcess>
  #events = new AbortController()
  #isOver = false
  /** Ends when another machine may hear of the changes. */
  #following: Promise<void> = Promise.resolve()

  constructor(deployment: Deployment, parts: FunctionParts) {
    this.deployment = deployment
    this.#parts = parts
    this.#process = this.#started()
    this.#listen()
  }

  /** Rejects when none becomes ready in time. */
  process(): Promise<FunctionProcess> {
    return new Promise((resolve, reject) => {
      const { name } = this.deployment.record
      const late = setTimeout(
        () => reject(new Error(`the function ${name} does not run`)),
        READY_MS_MAX,
      )
      void this.#process.then((process) => {
        clearTimeout(late)
        resolve(process)
      })
    })
  }

  /** The process before answers until the new one is ready, and stays if that cannot start. */
  renew(deployment: Deployment): void {
    this.deployment = deployment
    const next = this.#started()
    void next.then((process) => {
      if (this.deployment !== deployment || this.#isOver) return process.kill()
      void this.#process.then((old) => old.retire())
      this.#process = next
      // Not earlier: the old code may have no handler for the new schedule or keys.
      this.#listen()
    })
  }

  async end(): Promise<void> {
    this.#isOver = true
    this.#events.abort()
    void this.#process.then((process) => process.retire())
    await this.#following
  }

  /** Tries again until one is ready. It is replaced when it ends. */
  async #started(): Promise<FunctionProcess> {
    const { urls, tls, log } = this.#parts
    const { deployment } = this
    const { record, access } = deployment
    const { name } = record
    for (let waitMs = RESTART_MS_MIN; ; waitMs = Math.min(2 * waitMs, RESTART_MS_MAX)) {
      try {
        const started = new FunctionProcess({
          start: {
            ...record,
            ...(await sourceOf(access.client, record)),
            type: 'start',
            urls,
            token: access.writeToken,
            tls,
          },
          printed: (line) => log(name, line),
        })
        await started.ready
        log(name, `version ${record.version} is ready`)
        void started.ended.then((reason) => this.#ended(started, reason))
        return started
      } catch (error) {
        log(name, `version ${record.version} does not start: ${(error as Error).message}`)
      }
      await pause(waitMs)
      // Another version has come: it has a process of its own.
      if (this.#isOver || this.deployment !== deployment) return new Promise(() => {})
    }
  }

  async #ended(process: FunctionProcess, reason: string): Promise<void> {
    if (this.#isOver || process !== (await this.#process)) return
    this.#parts.log(this.deployment.record.name, `the process ended: ${reason}`)
    this.#process = this.#started()
  }

  // --- events -------------------------------------------------------------------------------------------------------

  #listen(): void {
    this.#events.abort()
    this.#events = new AbortController()
    const { signal } = this.#events
    const { record } = this.deployment
    const { crons, watch, name } = record
    const { client } = this.deployment.access
    const { log } = this.#parts
    const failed = (error: unknown): void => {
      if (!signal.aborted) log(name, `${error}`)
    }
    for (const cron of crons) {
      const run = ({ at }: { readonly at: Date }) =>
        this.#run('scheduled', { cron: cron.text, at, scheduledTime: +at })
      client
        .schedule(scheduleNameOf(record, cron), cron.expression, run, { signal, onError: failed })
        .catch(failed)
    }
    if (watch !== null) this.#following = this.#followChanges(watch, signal, failed)
  }

  /** On one machine at a time, from where the last one has stopped. */
  async #followChanges(
    prefix: string,
    signal: AbortSignal,
    failed: (error: unknown) => void,
  ): Promise<void> {
    const { client } = this.deployment.access
    const { name } = this.deployment.record
    const start = `${this.deployment.revision + 1} 0`
    const place = `${keyOf(name)}/place`
    while (!signal.aborted) {
      try {
        await client.lock(
          `${keyOf(name)}/changes`,
          async (held) => {
            await client.cas(place, null, start)
            const stored = (await client.get(place)) ?? start
            let [revision, done] = stored.split(' ').map(Number) as [number, number]
            let skip = done
            // It aborts with `signal` too.
            const until = held.signal
            for await (const event of client.watch(prefix, { from: revision, signal: until })) {
              const key = textOf(event.key)
              if (event.revision === revision && skip-- > 0) continue
              done = event.revision === revision ? done + 1 : 1
              revision = event.revision
              if (key.startsWith(FUNCTIONS_PREFIX)) continue
              const value = event.type === 'put' ? textOf(event.value) : null
              await this.#run('changed', { type: event.type, key, value, revision })
              await client.put(place, `${revision} ${done}`)
            }
          },
          { signal },
        )
      } catch (error) {
        failed(error)
        // The history was too short for the time without a host: go on from now.
        if ((error as { code?: string }).code === 'compacted') {
          await client
            .append(place, '')
            .then(({ revision }) => client.put(place, `${revision} 0`))
            .catch(failed)
        }
        if (!signal.aborted) await pause(1000)
      }
    }
  }

  async #run(event: 'scheduled' | 'changed', about: unknown): Promise<void> {
    const error = await (await this.process()).run(event, about)
    if (error !== null) this.#parts.log(this.deployment.record.name, `${event} failed: ${error}`)
  }
}
