/** The bindings of a function's `env` in workerd's configuration. */

import { hyperdrivesOf } from '../../bindings/hyperdrive.ts'
import type { FunctionRecord } from '../../store/record.ts'
import { secretValue } from '../../store/secret-value.ts'
import type { SharedStore, Store, WorkerdBinding } from '../../store/workerd-bindings.ts'
import type { Struct } from './capnp.ts'
import { APP, withProps, workflowService } from './services.ts'

export type Version = Pick<
  FunctionRecord,
  'name' | 'version' | 'deployedAt' | 'bindings' | 'settings' | 'secrets' | 'allowed'
>

/** What the host serves for a binding (bindings/server.ts). */
export type Target =
  | { readonly type: 'client' }
  | { readonly type: 'kv'; readonly namespace: string }
  | { readonly type: 'queue'; readonly queue: string }
  | { readonly type: 'function'; readonly name: string; readonly entry: string }
  | SharedStore

/** Adds a service that leads to the host, and returns its name. */
type AtHost = (target: Target) => string

export const EXTENSION = 'raft-p2p:bindings'

/** Of two bindings with one name, the later one counts. */
export function envOf(version: Version, atHost: AtHost): Struct[] {
  const { vars, kv, assets, unavailable = {}, workerd } = version.bindings
  const env = new Map<string, Struct>()
  const addAll = <T>(
    all: Readonly<Record<string, T>>,
    bind: (value: T, name: string) => Struct,
  ): void => {
    for (const [name, value] of Object.entries(all)) env.set(name, { name, ...bind(value, name) })
  }
  const host = { service: atHost({ type: 'client' }) }
  addAll({ kv: host, lock: host, once: host }, (_, name) => wrapped(EXTENSION, { host }, name))
  addAll(vars, constant)
  addAll(kv, (namespace) => ({ kvNamespace: atHost({ type: 'kv', namespace }) }))
  addAll(unavailable, (product, name) =>
    wrapped(EXTENSION, { name: constant(name), product: constant(product) }, 'unavailable'),
  )
  addAll(workerd?.env ?? {}, (binding) => bindingOf(binding, version, atHost))
  if (assets?.binding)
    env.set(assets.binding, {
      name: assets.binding,
      service: { name: 'assets', entrypoint: 'AssetWorker' },
    })
  addAll(version.settings, constant)
  addAll(version.secrets, (stored) => constant(secretValue(stored)))
  addAll(hyperdrivesOf(version), constant)
  return [...env.values()]
}

/** The service that takes the function's requests. */
export function frontOf({ bindings }: Version): string {
  return bindings.assets === null ? APP : 'assets'
}

function bindingOf(binding: WorkerdBinding, version: Version, atHost: AtHost): Struct {
  switch (binding.type) {
    case 'durable-object':
      return { durableObjectNamespace: { className: binding.className } }
    case 'd1':
    case 'r2':
      return storeAt(withProps(binding.type, binding), binding)
    case 'shared':
      return storeAt(atHost(binding), binding.kept)
    case 'queue': {
      const isOwn = version.bindings.workerd?.consumers.some(({ queue }) => queue === binding.queue)
      return { queue: isOwn ? withProps('queues', binding) : atHost(binding) }
    }
    case 'workflow':
      return wrapped('cloudflare-internal:workflows-api', {
        fetcher: { service: workflowService(binding.workflow) },
      })
    case 'service': {
      const entry = binding.entrypoint ?? 'default'
      if (binding.service !== null)
        return { service: atHost({ type: 'function', name: binding.service, entry }) }
      return { service: entry === 'default' ? frontOf(version) : { name: APP, entrypoint: entry } }
    }
    case 'rate-limit':
      return { service: withProps('ratelimit', binding, 'RateLimit') }
    case 'version':
      return constant({ id: `${version.version}`, tag: '', timestamp: version.deployedAt })
  }
}

function storeAt(service: Struct | string, { type }: Store): Struct {
  if (type === 'r2') return { r2Bucket: service }
  return wrapped('cloudflare-internal:d1-api', { fetcher: { service } })
}

function constant(value: unknown): Struct {
  if (value instanceof Uint8Array) return wrapped(EXTENSION, { buffer: { data: value } }, 'bytes')
  return typeof value === 'string' ? { text: value } : { json: JSON.stringify(value) }
}

function wrapped(
  moduleName: string,
  inner: Readonly<Record<string, Struct>>,
  entrypoint?: string,
): Struct {
  const innerBindings = Object.entries(inner).map(([name, binding]) => ({ name, ...binding }))
  return { wrapped: { moduleName, entrypoint, innerBindings } }
}
