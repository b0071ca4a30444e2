/**
 * The services that workerd bundles: D1, R2, Queues, Workflows and rate limits. Each `uniqueKey`
 * and `path` names stored data, and must never change.
 */

import { readFileSync } from 'node:fs'
import { R2_PREFIX } from '../../../protocol/objects.ts'
import type { WorkerdBinding, WorkerdBindings } from '../../store/workerd-bindings.ts'
import { WORKERD_DATE } from '../binary.ts'
import type { Struct } from './capnp.ts'
import { REPORT_ENTRYPOINT } from './main-module.ts'

export const APP = 'app'
export const ON_DISK = { durableObjectStorage: { localDisk: 'do-storage' } }
const S3_KEY_BYTES_MAX = 1024
/** With this flag a service binding can call `scheduled` and `queue`. */
const CALLS_HANDLERS = { compatibilityFlags: ['service_binding_extra_handlers'] }

/** Returns the code of a module in inside/, which scripts/bundle-function.ts has bundled. */
export function insideCode(
  name:
    | 'allowed'
    | 'background'
    | 'control'
    | 'd1'
    | 'extension'
    | 'extension-script'
    | 'queues'
    | 'r2'
    | 'server/server'
    | 'workflows',
): string {
  return readFileSync(new URL(`../inside/${name}.mjs`, import.meta.url), 'utf8')
}

export function withProps(name: string, props: object, entrypoint?: string): Struct {
  return { name, entrypoint, props: { json: JSON.stringify(props) } }
}

export function workflowService(workflow: string): Struct {
  return withProps('workflows', { workflow }, 'WorkflowBinding')
}

/** Returns the services that the bindings need, and the one that the host calls. */
export function servicesFor(bindings: WorkerdBindings, hasReport: boolean): Struct[] {
  const has = (type: WorkerdBinding['type']): boolean =>
    Object.values(bindings.env).some((one) => one.type === type)
  const databases = {
    name: 'DATABASE',
    durableObjectNamespace: { className: 'D1Database', serviceName: 'd1' },
  }
  return [
    worker('control', {
      compatibilityFlags: [...CALLS_HANDLERS.compatibilityFlags, 'unsafe_module'],
      modules: [{ name: 'control.js', esModule: insideCode('control') }],
      bindings: [
        { name: 'APP', service: APP },
        ...(hasReport
          ? [{ name: 'REPORT', service: { name: APP, entrypoint: REPORT_ENTRYPOINT } }]
          : []),
        ...(bindings.workflows.length > 0
          ? [{ name: 'WORKFLOWS', service: { name: 'workflows', entrypoint: 'Leave' } }]
          : []),
        ...(has('d1') ? [databases, { name: 'D1', service: 'd1' }] : []),
        ...namespacesWithAlarms(bindings).map((durableObjectNamespace, at) => ({
          name: `objects:${at}`,
          durableObjectNamespace,
        })),
      ],
    }),
    has('d1') &&
      worker('d1', {
        modules: [{ name: 'main.js', esModule: insideCode('d1') }, bundled('d1')],
        ...storedIn('D1Database', 'd1'),
        bindings: [databases],
      }),
    has('r2') &&
      worker('r2', {
        modules: [{ name: 'main.js', esModule: insideCode('r2') }, bundled('r2')],
        bindings: [
          { name: 'BLOBS', service: 'r2-objects' },
          { name: 'PATH_BYTES_MAX', json: `${S3_KEY_BYTES_MAX - R2_PREFIX.length}` },
        ],
      }),
    has('r2') && { name: 'r2-objects', bucket: { path: 'r2', localDisk: 'do-storage' } },
    has('rate-limit') && worker('ratelimit', {}),
    bindings.consumers.length > 0 && queues(bindings),
    bindings.workflows.length > 0 && workflows(bindings),
  ].filter((service) => service !== false)
}

function namespacesWithAlarms({ classes, consumers, workflows }: WorkerdBindings): Struct[] {
  return [
    ...classes.map(({ className }) => ({ className, serviceName: APP })),
    ...workflows.map(({ name }) => workflowNamespace(name)),
    ...(consumers.length > 0 ? [{ className: 'QueueShard', serviceName: 'queues' }] : []),
  ]
}

function workflowNamespace(workflow: string): Struct {
  return { className: `miniflare-workflows-${workflow}`, serviceName: APP }
}

function queues({ consumers }: WorkerdBindings): Struct {
  const settings = consumers.map(({ queue, ...rest }) => [queue, { ...rest, consumer: 'APP' }])
  return worker('queues', {
    modules: [{ name: 'main.js', esModule: insideCode('queues') }, bundled('queues')],
    ...CALLS_HANDLERS,
    ...storedIn('QueueShard', 'queues'),
    bindings: [
      { name: 'SHARD', durableObjectNamespace: 'QueueShard' },
      { name: 'APP', service: APP },
      { name: 'CONSUMERS', json: JSON.stringify(Object.fromEntries(settings)) },
      { name: 'CLUSTERED', json: 'true' },
    ],
  })
}

function workflows({ workflows }: WorkerdBindings): Struct {
  const settings = workflows.map(({ name, steps }) => [name, { steps }])
  return worker('workflows', {
    modules: [{ name: 'main.js', esModule: insideCode('workflows') }, bundled('workflows')],
    ...ON_DISK,
    bindings: [
      { name: 'WORKFLOWS', json: JSON.stringify(Object.fromEntries(settings)) },
      ...workflows.map(({ name }) => ({
        name: `workflow:${name}`,
        durableObjectNamespace: workflowNamespace(name),
      })),
    ],
  })
}

function worker(name: string, fields: Struct): Struct {
  return { name, worker: { modules: [bundled(name)], compatibilityDate: WORKERD_DATE, ...fields } }
}

function bundled(name: string): Struct {
  return { name: `workerd-${name}`, bundled: `/workerd/${name}.js` }
}

function storedIn(className: string, uniqueKey: string): Struct {
  return { ...ON_DISK, durableObjectNamespaces: [{ className, uniqueKey, enableSql: true }] }
}
