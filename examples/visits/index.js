// An app that counts its visits in a Durable Object. The count survives restarts, and from three
// machines on the loss of one. Deploy it with: raft-p2p deploy examples/visits
import { DurableObject } from 'cloudflare:workers'

export class Counter extends DurableObject {
  /** @returns {Promise<number>} */
  async visit() {
    const count = ((await this.ctx.storage.get('count')) ?? 0) + 1
    await this.ctx.storage.put('count', count)
    return count
  }
}

export default {
  /**
   * @param {Request} _request
   * @param {{ COUNTERS: DurableObjectNamespace<Counter> }} env
   * @returns {Promise<Response>}
   */
  async fetch(_request, env) {
    return new Response(`visit number ${await env.COUNTERS.getByName('all').visit()}\n`)
  },
}
