/**
 * Loads the etcd front end at its first use, so that a node without etcd clients pays nothing for
 * it.
 */
import type { Target } from '../http/wire/request-target.ts'
import type { EtcdFrontEnd, EtcdParts } from './front-end.ts'

/**
 * Returns whether a request is for etcd's JSON gateway or probes. Patroni first tries `/v3beta`,
 * the prefix of an older etcd.
 */
export function belongsToEtcd({ path, query }: Target): boolean {
  // The node's own HTTP API has `/readyz` too, and released programs rely on its body. Only etcd's
  // query parameters select etcd's version.
  if (path === '/readyz') return query.has('verbose') || query.has('exclude')
  return /^\/(v3(beta)?\/|version$|health$|livez$|(livez|readyz)\/\w+$)/.test(path)
}

export class LazyEtcd {
  readonly #parts: EtcdParts
  #loading: Promise<EtcdFrontEnd> | null = null
  /** The front end, or null until `load` has finished. */
  loaded: EtcdFrontEnd | null = null

  constructor(parts: EtcdParts) {
    this.#parts = parts
  }

  load(): Promise<EtcdFrontEnd> {
    this.#loading ??= import('./front-end.ts').then(({ EtcdFrontEnd }) => {
      this.loaded = new EtcdFrontEnd(this.#parts)
      return this.loaded
    })
    return this.#loading
  }
}
