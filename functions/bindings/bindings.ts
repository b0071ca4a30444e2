/**
 * What a Workers project's configuration adds to `env`: variables, KV namespaces and static assets.
 * This runs in the function's process.
 */
import type { Client } from '../../client/client.ts'
import { loadBlob } from '../store/blobs.ts'
import type { Bindings } from '../store/record.ts'
import { StaticAssets } from './assets.ts'
import { KvNamespace } from './kv-namespace.ts'
import { unavailable } from './unavailable.ts'

export interface Bound {
  /** The bindings by name. Settings and secrets of the same name take precedence over them. */
  readonly env: Readonly<Record<string, unknown>>
  /**
   * Answers a request with a static asset, or by calling `app`, the function's `fetch` handler. It
   * is null when there are no assets.
   */
  readonly route:
    | ((request: Request, app: () => Response | Promise<Response>) => Promise<Response>)
    | null
}

/**
 * Creates the bindings of the function `name`. `db` is null while `deploy` test-loads the module.
 */
export async function bind(name: string, bindings: Bindings, db: Client | null): Promise<Bound> {
  const client = (): Client => {
    if (db !== null) return db
    throw new Error('a binding can be used only in a handler, not in global scope')
  }
  const env: Record<string, unknown> = { ...bindings.vars }
  for (const [binding, id] of Object.entries(bindings.kv)) {
    env[binding] = new KvNamespace(id, client)
  }
  for (const [binding, product] of Object.entries(bindings.unavailable ?? {})) {
    env[binding] = unavailable({ name: binding, product })
  }
  if (bindings.assets === null) return { env, route: null }
  const assets = new StaticAssets(bindings.assets, (id) => loadBlob(client(), name, id))
  if (bindings.assets.binding !== null) {
    env[bindings.assets.binding] = {
      fetch: async (input: string | URL | Request, init?: RequestInit) =>
        assets.fetch(input instanceof Request && !init ? input : new Request(input, init)),
    }
  }
  return {
    env,
    route: async (request, app) => assets.corrected(request, await assets.route(request, app)),
  }
}
