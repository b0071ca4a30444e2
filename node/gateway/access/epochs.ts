/**
 * Decides what a caller keeps across a rotation of the cluster's secret (docs/internals/access.md).
 * A node that is behind, for example after a restart, still takes an earlier secret for the present
 * one. So it catches up with the leader before it trusts a caller's epoch with anything lasting.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { errorBody } from '../../../protocol/protocol.ts'
import type { WebSocketOverChannel } from '../../../protocol/secure/web-socket-over-channel.ts'
import type { Service } from '../../service.ts'
import { catchUp } from '../requests/catch-up.ts'
import { Refusal } from '../requests/refusal.ts'
import { type Caller, TOKEN_EXPIRED } from './access.ts'
import type { TokenEpochs } from './client-tokens.ts'

/** How long a link waits before the node tries again to catch up for it. */
const RETRY_MS = 500

/** The caller of a link that has proved the topic. Its epoch rises when it is given a new key. */
export interface TopicCaller extends Caller {
  epoch?: number
}

type Claimant = { readonly role: Caller['role']; readonly epoch?: number | undefined }

/**
 * Resolves if the caller's admin role still holds at the leader, and otherwise rejects with a
 * Refusal. It does nothing for a caller without that role.
 */
export type ConfirmAdmin = (caller: Claimant) => Promise<void>
/** Like ConfirmAdmin, but it looks only at this node's state, and so throws at once. */
export type CheckAdmin = (caller: Claimant) => void

export class Epochs {
  readonly #service: Service
  readonly #tokens: () => TokenEpochs
  readonly #applied: () => number
  /** The links that are known to have been open before the next rotation. */
  readonly #heirs = new Map<WebSocketOverChannel, TopicCaller>()

  /** `applied` returns the epoch of the state. After a snapshot, `tokens` follow a turn later. */
  constructor(service: Service, tokens: () => TokenEpochs, applied = () => tokens().epoch ?? 0) {
    this.#applied = applied
    this.#service = service
    this.#tokens = tokens
  }

  readonly confirmAdmin: ConfirmAdmin = async (caller) => {
    if (caller.role !== 'admin' || caller.epoch === undefined) return
    const error = await this.#catchUp()
    // A blank node can neither catch up nor change a cluster.
    if (error !== null && this.#service.status().clusterId !== null) throw new Refusal(error)
    this.checkAdmin(caller)
  }

  readonly checkAdmin: CheckAdmin = ({ role, epoch }) => {
    if (role === 'admin' && epoch !== undefined && epoch !== this.#applied())
      throw new Refusal(errorBody('unauthorised', TOKEN_EXPIRED))
  }

  /** Lets the link inherit the keys of later epochs, once its own is known to be the newest. */
  async bequeathTo(socket: WebSocketOverChannel, caller: TopicCaller): Promise<void> {
    let isOpen = true
    socket.on('close', () => {
      isOpen = false
      this.#heirs.delete(socket)
    })
    const isPresent = (): boolean => isOpen && caller.epoch === this.#present
    while (isPresent() && (await this.#catchUp()) !== null)
      await sleep(RETRY_MS, null, { ref: false })
    if (isPresent()) this.#heirs.set(socket, caller)
  }

  /**
   * Sends the key of a new epoch to the heirs of the one before. Call it when the tokens change.
   */
  renew(): void {
    const { clientKey } = this.#tokens()
    const epoch = this.#present
    for (const [socket, caller] of this.#heirs) {
      if (!clientKey || caller.epoch !== epoch - 1) continue
      socket.tellKey(clientKey)
      caller.epoch = epoch
    }
  }

  get #present(): number {
    return this.#tokens().epoch ?? 0
  }

  #catchUp(): Promise<Refusal['body'] | null> {
    return new Promise((resolve) => catchUp(this.#service, resolve))
  }
}
