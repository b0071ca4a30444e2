/**
 * Sends the due alerts to the webhook, and shares the record of what was sent (ledger.ts) with the
 * other members.
 */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { decodeJson, encodeJson } from '../../base/json.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import type { Feature } from '../../node/features.ts'
import type { Alarms } from '../../node/runtime/monitors/alarms.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Log } from '../../options/log.ts'
import { MemberCalls, type StreamingNode } from '../../protocol/member-calls.ts'
import { noteValue } from '../../protocol/notes.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { isWebhook, WEBHOOK_NOTE, type Webhook } from '../../protocol/webhook.ts'
import { isSender, Ledger } from './ledger.ts'
import { sendAlert } from './send-alert.ts'

interface NodeAlertsParts {
  readonly runtime: Runtime
  readonly node: StreamingNode
  readonly directory: string
  readonly log: Log
}

const PROTOCOL = 'raft-p2p/alerts'
const FILE = 'alerts.json'
const SHARE_MS_MAX = 2000
/** The findings are examined ten times within a webhook's `afterMs`, and at least this often. */
const LOOK_MS_MAX = 10_000
const RETRY_MS_MAX = 300_000

export class NodeAlerts implements Feature {
  /** Why a due alert was not delivered, or null. */
  #problem: string | null = null
  readonly #parts: NodeAlertsParts
  readonly #ledger = new Ledger()
  readonly #calls: MemberCalls
  #dueMs = 0
  #failures = 0

  constructor(parts: NodeAlertsParts) {
    this.#parts = parts
    this.#calls = new MemberCalls(parts.node)
    const stored = nodeDisk.read(join(parts.directory, FILE))
    this.#ledger.merge(stored && decodeJson(stored))
    this.#calls.handle(PROTOCOL, (theirs) => {
      this.#merge(decodeJson(theirs))
      return JSON.stringify(this.#ledger.entries)
    })
  }

  status(): Pick<NodeStatus, 'alerts'> {
    const webhook = this.#webhook
    return webhook === null ? {} : { alerts: new URL(webhook.url).host }
  }

  showAlarms(alarms: Pick<Alarms, 'show'>): void {
    alarms.show('alerts-failing', this.#problem)
  }

  async tick(): Promise<void> {
    const webhook = this.#webhook
    if (webhook === null) this.#problem = null
    if (webhook === null || performance.now() < this.#dueMs) return
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#problem = await this.#send(webhook).then(
      () => null,
      ({ message }: Error) => `An alert was not delivered: ${message}.`,
    )
    this.#failures = this.#problem === null ? 0 : this.#failures + 1
    this.#dueMs =
      performance.now() +
      (this.#problem === null
        ? Math.min(LOOK_MS_MAX, webhook.afterMs / 10)
        : Math.min(RETRY_MS_MAX, 1000 * 2 ** this.#failures))
  }

  get #webhook(): Webhook | null {
    return noteValue(this.#parts.runtime.notes[WEBHOOK_NOTE] ?? '', isWebhook)
  }

  async #send({ url, afterMs }: Webhook): Promise<void> {
    const { runtime, log } = this.#parts
    const status = runtime.status()
    if (isSender(status)) await this.#share(status)
    const due = this.#ledger.due(status, { nowMs: performance.now(), afterMs })
    for (const { alert, entry } of isSender(status) ? due : []) {
      await sendAlert(url, alert)
      this.#merge([entry])
      await this.#share(status)
      log('info', 'alert.sent', { kind: alert.kind, state: alert.state })
    }
  }

  async #share({ members }: NodeStatus): Promise<void> {
    const own = [encodeJson(this.#ledger.entries)]
    const asked = members
      .filter(({ link }) => link === 'direct')
      .map(async ({ memberId }) =>
        this.#merge(decodeJson(await this.#calls.ask(memberId, PROTOCOL, own))),
      )
    await Promise.race([Promise.allSettled(asked), pause(SHARE_MS_MAX, null, { ref: false })])
  }

  #merge(entries: unknown): void {
    if (!this.#ledger.merge(entries)) return
    const { runtime, directory } = this.#parts
    runtime.sideFiles.write('the sent alerts', () =>
      nodeDisk.replace(join(directory, FILE), encodeJson(this.#ledger.entries)),
    )
  }
}
