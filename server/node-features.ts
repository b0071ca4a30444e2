/** Builds the features of a node (node/features.ts), in the order in which they need each other. */

import { NodeBackups } from '../backup/in-node/node-backups.ts'
import { keysFingerprint } from '../backup/user-keys.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { NodeFunctions } from '../functions/in-node/node-functions.ts'
import type { Features } from '../node/features.ts'
import type { clientTokens } from '../node/gateway/access/client-tokens.ts'
import type { Certificate } from '../node/gateway/certificate.ts'
import type { Gateway } from '../node/gateway/gateway.ts'
import type { NodeAccess } from '../node/local/node-access.ts'
import { NodePurge } from '../node/local/node-purge.ts'
import { NodeRestored } from '../node/local/node-restored.ts'
import { noteOperations } from '../node/local/note-admin.ts'
import { awaitsFirstSecret } from '../node/members/member-secret.ts'
import type { Meter } from '../node/metrics/meter.ts'
import type { Runtime } from '../node/runtime/runtime.ts'
import type { MemberStatus, NodeStatus } from '../node/service.ts'
import type { Identity } from '../node/storage/identity.ts'
import type { MemberPosts } from '../node/transport/member-posts.ts'
import type { clusterViewOf } from '../objects/in-node/node-host.ts'
import { NodeObjects } from '../objects/in-node/node-objects.ts'
import type { NodeOptions } from '../options/config.ts'
import type { Log } from '../options/log.ts'
import { transfersMaxOf } from '../options/memory.ts'
import { sharedFlags } from '../options/shared-flags.ts'
import type { DerivedTopic } from '../options/topic.ts'
import type { StreamingNode } from '../protocol/member-calls.ts'
import { NodeAlerts } from './alerts/node-alerts.ts'
import { AppConnections } from './domains/app-connections.ts'
import { DomainTable } from './domains/domain-table.ts'
import { NodeDomains } from './domains/node-domains.ts'
import { errandOperations } from './errands.ts'
import { NodeLogins } from './login/node-logins.ts'
import { nodeOperations } from './node-admin.ts'
import { ProjectPorts } from './project-ports.ts'
import { NodeProxies } from './proxy/node-proxies.ts'
import type { VolumeVisitors } from './proxy/volume-visitors.ts'
import { NodeVolumes } from './volumes.ts'

interface FeatureParts {
  readonly node: StreamingNode & {
    readonly url: string
    readonly directory: string
    readonly members: readonly MemberStatus[]
    status(): NodeStatus
    client(options?: { timeoutMs: number }): Promise<Client>
    stop(): Promise<void>
    wakeHost(): boolean
  }
  readonly options: NodeOptions
  readonly derived: DerivedTopic
  readonly log: Log
  readonly runtime: Runtime
  readonly access: NodeAccess
  readonly certificate: Certificate | null
  readonly posts: Pick<MemberPosts, 'post' | 'handler'>
  readonly meter: Meter
  readonly identity: Identity
  readonly isKeyValue: boolean
  readonly memoryBytes: number
  readonly view: () => ReturnType<typeof clusterViewOf>
  readonly tokens: () => ReturnType<typeof clientTokens>
  /** The gateway needs the features, so it exists only after them. */
  readonly gateway: () => Gateway
}

interface StoreFeatures {
  readonly objects: NodeObjects
  readonly functions: NodeFunctions
  readonly apps: AppConnections
}

/** Returns the features that the gateway calls. */
export function addFeatures(
  features: Features,
  parts: FeatureParts,
): { store: StoreFeatures | null; volumes: NodeVolumes; proxies: NodeProxies } {
  const { node, runtime, identity, tokens, gateway } = parts
  const toVolume: VolumeVisitors['serve'] = (...given) => proxies.visitors.serve(...given)
  const table = new DomainTable(() => runtime.notes)
  const store = parts.isKeyValue ? addStoreFeatures(features, parts, toVolume, table) : null
  addCommonFeatures(features, parts)
  const volumes = features.add(new NodeVolumes(runtime))
  const proxies: NodeProxies = features.add(
    new NodeProxies({
      nodeKey: identity.record.publicKey,
      name: identity.record.name,
      isReady: () => runtime.readiness().ready,
      tokens,
      node,
      memberIdOf: (key) =>
        runtime.replica?.committed?.configuration.members.find(({ nodeKey }) => nodeKey === key)
          ?.memberId,
      volumes,
      isPrivate: (domain) => Boolean(table.find(domain)?.login),
      listenForApi: () => gateway().listenForProxies(),
      store,
    }),
  )
  features.add(
    new ProjectPorts({
      ...{ runtime, volumes, log: parts.log, name: identity.record.name },
      visitors: proxies.visitors,
      adminToken: () => tokens().tokens.admin,
    }),
  )
  return { store, volumes, proxies }
}

/** Adds the features that need the key-value store. */
function addStoreFeatures(
  features: Features,
  parts: FeatureParts,
  toVolume: VolumeVisitors['serve'],
  table: DomainTable,
): StoreFeatures {
  const { node, options, derived, runtime, log, posts, meter, view, tokens, gateway } = parts
  const { directory } = node
  const common = { runtime, node, log }
  const objects = features.add(
    new NodeObjects({
      transfersMax: transfersMaxOf(parts.memoryBytes),
      ...common,
      options,
      directory,
      posts,
      topicKey: derived.s3Key,
      meter: meter.s3,
      view,
      keysFingerprint: () =>
        node.client().then((client) => keysFingerprint(client).finally(() => client.close())),
    }),
  )
  const functions = features.add(
    new NodeFunctions({
      ...common,
      topic: derived,
      directory,
      openClient: () => node.client(),
      electionMs: options.electionMs,
      adminToken: () => tokens().tokens.admin,
      view,
      listenForS3: (secret) => objects.listenOnLoopback(secret),
      acceptUser: (socket, user) => gateway().acceptTrusted(socket, user),
    }),
  )
  const crowded = (place: string, origin: string): void => functions.crowded(place, origin)
  const apps = new AppConnections({
    node,
    entrance: () => functions.host?.entrance,
    wakeHost: () => node.wakeHost(),
    table,
    crowded,
  })
  const logins = features.add(
    new NodeLogins({ ...common, table, passwords: () => gateway().passwords }),
  )
  features.add(
    new NodeDomains({ ...common, options, objects, apps, crowded, toVolume, table, logins }),
  )
  return { objects, functions, apps }
}

/** Adds the features that work with any state machine. */
function addCommonFeatures(features: Features, parts: FeatureParts): void {
  const { node, options, runtime, log, view, tokens, certificate } = parts
  features.add(
    new NodeBackups({
      runtime,
      directory: node.directory,
      memberId: () => view().self,
      openClient: () => node.client(),
      log,
    }),
  )
  features.add(new NodePurge(runtime, () => view().self))
  features.add(new NodeAlerts({ runtime, node, log, directory: node.directory }))
  features.add(
    new NodeRestored({
      runtime,
      options,
      setLayout: (memberId, settings) =>
        node
          .client()
          .then((client) =>
            askFiles(client, 'setLayout', { members: [`${memberId}`], settings }).finally(() =>
              client.close(),
            ),
          ),
    }),
  )
  features.add({ operations: errandOperations(() => node.client()) })
  features.add({ operations: noteOperations(runtime) })
  features.add({
    operations: nodeOperations({
      awaitsSecret() {
        const access = runtime.replica?.committed?.access
        return access === undefined ? options.isInviteOnly === true : awaitsFirstSecret(access)
      },
      flags: options.explicit,
      sharedFlags: () => sharedFlags(options, node.url),
      tokens,
      stop: () => node.stop(),
    }),
  })
  features.add(parts.access)
  features.add({
    showAlarms: (alarms) => alarms.show('certificate', certificate?.problemAt(Date.now()) ?? null),
  })
}
