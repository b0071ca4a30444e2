/**
 * The list of the running instances of stateful functions. Each is a key under its host's lease,
 * and its address is unique in the cluster.
 *
 * A function is *stateful* if it keeps data in its bucket, as with Durable Objects or D1. An
 * *object* here is a Durable Object, as D1 databases, queues and Workflows are too.
 */

import type { Client } from '../../../client/client.ts'
import { decrypt, encrypt } from '../../../hosting/cipher.ts'
import { FUNCTIONS_PREFIX } from '../../../protocol/app-storage.ts'

/**
 * The stages of an instance, in their order. `drained` takes no new request, and `left` has handed
 * its objects over.
 */
export const STAGES = { starting: 0, ready: 1, drained: 2, left: 3 } as const

export interface Instance {
  /** The name of its function. */
  readonly name: string
  readonly version: number
  readonly member: number
  readonly address: string
  readonly stage: number
  /** Set in the stage `drained` if the instance has never had an object, so that none moves. */
  readonly isEmpty?: true
  /** It is absent while the instance takes work (rest.ts). */
  readonly rest?: 'quiet' | 'asleep' | undefined
  /** Identifies the machine. It is equal for hosts that share their loopback addresses. */
  readonly machine: string
}

export interface Listed {
  readonly instances: readonly Instance[]
  /** The addresses that another program has on some machine. */
  readonly blocked: readonly string[]
  readonly revision: number
}

export const INSTANCES_PREFIX = `${FUNCTIONS_PREFIX}.instances/`

export class Registry {
  readonly #client: () => Client
  readonly #sharedKey: string

  /**
   * Values are encrypted with `sharedKey`, so that a write token cannot make the hosts open
   * tunnels.
   */
  constructor(client: () => Client, sharedKey: string) {
    this.#client = client
    this.#sharedKey = sharedKey
  }

  /**
   * Writes the key if it still has this revision, or with 0 if it is absent. Returns the new
   * revision, or null.
   */
  async put(instance: Instance, lease: number, revision: number): Promise<number | null> {
    const key = INSTANCES_PREFIX + instance.address
    const outcome = await this.#client().txn({
      if: [[key, 'revision', '=', revision]],
      do: [['put', key, encrypt(instance, key, this.#sharedKey), { lease }]],
    })
    return outcome.succeeded ? outcome.revision : null
  }

  /**
   * Marks a function's instances as asleep: all at once, and only if each is still *quiet*, that
   * is, has announced that it has no work (rest.ts).
   */
  async putToSleep(name: string): Promise<void> {
    const { instances, revision: listed } = await this.list()
    const steps = []
    for (const instance of instances.filter((one) => one.name === name)) {
      const key = INSTANCES_PREFIX + instance.address
      const { lease, revision = 0 } = (await this.#client().getItem(key)) ?? {}
      if (instance.rest !== 'quiet' || !lease || revision > listed) return
      steps.push({
        key,
        lease,
        revision,
        value: encrypt({ ...instance, rest: 'asleep' }, key, this.#sharedKey),
      })
    }
    await this.#client().txn({
      if: steps.map(({ key, revision }) => [key, 'revision', '=', revision]),
      do: steps.map(({ key, value, lease }) => ['put', key, value, { lease }]),
    })
  }

  /** Deletes the key, unless another host has taken the address meanwhile. */
  async remove(address: string, lease: number): Promise<void> {
    const item = await this.#client().getItem(INSTANCES_PREFIX + address)
    if (item?.lease === lease) await this.#client().cas(item.key, { revision: item.revision }, null)
  }

  async block(address: string, lease: number): Promise<void> {
    const key = `${INSTANCES_PREFIX}${address}/blocked`
    await this.#client().put(key, encrypt(address, key, this.#sharedKey), { lease })
  }

  async list(): Promise<Listed> {
    const blocked: string[] = []
    const listing = this.#client().list(INSTANCES_PREFIX, { from: INSTANCES_PREFIX })
    const instances: Instance[] = []
    for await (const { key, value } of listing) {
      const entry = decrypt(value, key, this.#sharedKey)
      if (typeof entry === 'string') blocked.push(entry)
      else if (entry !== undefined) instances.push(entry as Instance)
    }
    return { instances, blocked, revision: (await listing).revision ?? 0 }
  }

  /** Resolves at the first change after `revision`. */
  async changed(revision: number, signal: AbortSignal): Promise<void> {
    for await (const _ of this.#client().watch(INSTANCES_PREFIX, { from: revision + 1, signal }))
      return
  }
}
