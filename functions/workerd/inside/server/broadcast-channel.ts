/** `BroadcastChannel`. A server runs only once in the cluster, so all its channels are here. */
import threads from 'node:worker_threads'
import { define } from './patch.ts'

/** Each run of the program gets a class of its own, which knows no earlier channel. */
export function provideBroadcastChannel(): void {
  const open = new Set<BroadcastChannel>()
  class BroadcastChannel extends EventTarget {
    readonly name: string
    /** workerd's EventTarget calls this handler by itself. */
    onmessage: ((event: Event) => void) | null = null

    constructor(name: string) {
      super()
      this.name = `${name}`
      open.add(this)
    }

    postMessage(message: unknown): void {
      if (!open.has(this)) throw new DOMException('the channel is closed', 'InvalidStateError')
      const deliveries = [...open]
        .filter((other) => other !== this && other.name === this.name)
        .map((other) => ({ other, data: structuredClone(message) }))
      setTimeout(() => {
        for (const { other, data } of deliveries)
          if (open.has(other)) other.dispatchEvent(new MessageEvent('message', { data }))
      })
    }

    close(): void {
      open.delete(this)
    }

    ref(): this {
      return this
    }

    unref(): this {
      return this
    }
  }
  for (const owner of [globalThis, threads]) define(owner, { BroadcastChannel })
}
