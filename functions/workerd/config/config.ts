/**
 * The configuration of one workerd process. Its paths are relative to the process's private folder,
 * and it listens only on Unix sockets there.
 */
import { PEER_HEADER } from '../../../hosting/http/caller.ts'
import type { WorkerdSource } from '../../store/source.ts'
import {
  keptStores,
  type Store,
  storeText,
  type WorkerdBindings,
} from '../../store/workerd-bindings.ts'
import { WORKERD_DATE } from '../binary.ts'
import { ALLOWED_EXTENSION, allowedOf } from './allowed.ts'
import type { Struct } from './capnp.ts'
import { EXTENSION, envOf, frontOf, type Target, type Version } from './env.ts'
import { startableModules } from './first-adapter.ts'
import { BACKGROUND_EXTENSION, flagsOf, mainModuleOf } from './main-module.ts'
import { outboundNetwork } from './network.ts'
import { serviceWorkerOf } from './service-worker.ts'
import { APP, insideCode, ON_DISK, servicesFor, withProps, workflowService } from './services.ts'

export interface Plan {
  readonly config: Struct
  /**
   * The name of the socket for each entry: `default`, an exported entrypoint, a `queueEntry` or a
   * `storeEntry`.
   */
  readonly sockets: ReadonlyMap<string, string>
  /** What the host serves on HOST_SOCKET, by the name in TARGET_HEADER or in a CONNECT request. */
  readonly targets: ReadonlyMap<string, Target>
}

export const FOLDERS = { assets: 'assets', objects: 'objects', cache: 'cache' } as const
export const HOST_SOCKET = 'host'
/**
 * workerd overwrites this header, so a function cannot reach the target of a binding that it lacks.
 */
export const TARGET_HEADER = 'x-raft-p2p-target'
/** A CONNECT request for this host opens an RPC connection to an entry. */
export const RPC_HOST = 'rpc'
/** The first socket leads to inside/control.ts. */
export const CONTROL_SOCKET = 's0'

/** workerd takes the scheme of `request.url` from this header, and removes it. */
export const SCHEME_HEADER = 'x-raft-p2p-scheme'

const HTTP = { forwardedProtoHeader: SCHEME_HEADER }

export function queueEntry(queue: string): string {
  return `:queue ${queue}`
}

export function storeEntry(store: Store): string {
  return `:${storeText(store)}`
}

/**
 * `assetSettings` come from `writeAssets`. With `isOffline` the function can connect to nothing.
 */
export function planOf(
  version: Version,
  source: WorkerdSource,
  assetSettings: string,
  { isOffline = false } = {},
): Plan {
  const bindings = version.bindings.workerd as WorkerdBindings
  const targets = new Map<string, Target>()
  const env = envOf(version, (target) => {
    const name = `host-${targets.size}`
    targets.set(name, target)
    return name
  })
  const allowed = isOffline ? { services: [], bindings: [] } : allowedOf(version)
  const classes = [...bindings.classes, ...bindings.workflows].map(({ className }) => className)
  const entrypoints = source.exports.filter((name) => name !== 'default' && !classes.includes(name))
  const entries = [
    [':control', 'control'] as const,
    ['default', frontOf(version)] as const,
    ...entrypoints.map((entrypoint) => [entrypoint, { name: APP, entrypoint }] as const),
    ...bindings.consumers.map(
      ({ queue }) => [queueEntry(queue), withProps('queues', { queue })] as const,
    ),
    ...keptStores(bindings).map((one) => [storeEntry(one), withProps(one.type, one)] as const),
  ]
  const assets = {
    name: 'assets',
    assets: { path: FOLDERS.assets, config: assetSettings, userWorker: APP },
  }
  const main = mainModuleOf(source, bindings)
  const config = {
    logging: { structuredLogging: true },
    extensions: [
      {
        modules: [
          { name: EXTENSION, internal: true, esModule: insideCode('extension') },
          { name: ALLOWED_EXTENSION, internal: true, esModule: insideCode('allowed') },
          { name: BACKGROUND_EXTENSION, esModule: insideCode('background') },
        ],
      },
    ],
    services: [
      {
        name: APP,
        worker: {
          ...codeOf(main === null ? source.modules : [main, ...startableModules(source)], [
            ...env,
            ...allowed.bindings,
          ]),
          ...settingsOf(version, bindings),
        },
      },
      { name: 'internet', network: { ...outboundNetwork(), ...(isOffline && { allow: [] }) } },
      { name: 'do-storage', disk: { path: FOLDERS.objects, writable: true } },
      { name: 'cache', cache: { path: FOLDERS.cache } },
      ...(version.bindings.assets === null ? [] : [assets]),
      ...allowed.services,
      ...servicesFor(bindings, main !== null),
      ...[...targets.keys()].map(hostService),
    ],
    sockets: entries.map(([, service], at) => ({
      name: `s${at}`,
      address: `unix:s${at}`,
      http: { ...HTTP, cfBlobHeader: PEER_HEADER, capnpConnectHost: RPC_HOST },
      service,
    })),
  }
  return { config, targets, sockets: new Map(entries.map(([entry], at) => [entry, `s${at}`])) }
}

function codeOf(modules: WorkerdSource['modules'], env: readonly Struct[]): Struct {
  if (modules[0]?.type === 'serviceWorkerScript') return serviceWorkerOf(modules[0].content, env)
  return {
    bindings: env,
    modules: modules.map(({ name, type, content }) => ({
      name,
      [type]: type === 'data' || type === 'wasm' ? Buffer.from(content, 'base64') : content,
    })),
  }
}

function settingsOf({ bindings }: Version, workerd: WorkerdBindings): Struct {
  const { classes, workflows } = workerd
  const engine = {
    actorClass: { name: 'workflows', entrypoint: 'Engine' },
    workflows: workflows.map(({ name, className }) => ({
      name,
      className,
      bindingService: workflowService(name),
    })),
  }
  return {
    compatibilityDate: bindings.compatibility?.date ?? WORKERD_DATE,
    compatibilityFlags: flagsOf(bindings.compatibility?.flags ?? [], workerd),
    cacheApiOutbound: 'cache',
    ...ON_DISK,
    durableObjectNamespaces: classes.map(({ className, storageKey, hasSql }) => ({
      className,
      uniqueKey: `class-${storageKey}`,
      enableSql: hasSql,
    })),
    workflowsEngine: workflows.length > 0 ? engine : undefined,
  }
}

function hostService(name: string): Struct {
  const http = {
    ...HTTP,
    capnpConnectHost: name,
    injectRequestHeaders: [{ name: TARGET_HEADER, value: name }],
  }
  return { name, external: { address: `unix:${HOST_SOCKET}`, http } }
}
