/**
 * Reads the bindings of a wrangler file that only workerd provides. class-config.ts reads the
 * lifecycle of Durable Object classes.
 */
import { existsSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import { isFunctionName } from '../../store/record.ts'
import type {
  QueueConsumer,
  Store,
  WorkerdBinding,
  Workflow,
} from '../../store/workerd-bindings.ts'
import { CLASS_NAME, type Lifecycle, lifecycleOf } from './class-config.ts'
import type { Unavailable } from './cloudflare-only.ts'
import { integer, type Kind, matching, oneOf, type Table, TEXT } from './wrangler-file.ts'

export interface Database {
  readonly binding: string
  readonly database: string
  /**
   * What tells this database from another project's database of the same name, if anything does.
   */
  readonly identity?: Pick<Store & { type: 'd1' }, 'id' | 'placeholder' | 'isUnnamed'>
  /** An absolute path, which may not exist. */
  readonly migrationsDirectory: string
  /** A glob, relative to that folder. */
  readonly migrationsPattern?: string
  readonly migrationsTable: string
}

export interface WorkerdConfig extends Lifecycle {
  /** A list, so that the caller can detect a repeated name. */
  readonly env: readonly Entry[]
  readonly unavailable: readonly Unavailable[]
  readonly consumers: readonly QueueConsumer[]
  readonly workflows: readonly Workflow[]
}

type Entry = readonly [name: string, binding: WorkerdBinding]
/** A string in place of a binding describes what is unavailable. */
type Declared = Entry | Unavailable
/**
 * The function's name, and the name in the wrangler file. A binding to either one means this
 * function.
 */
type OwnNames = readonly string[]

const NAME = matching(/./, 'a string that is not empty')
const BUCKET = matching(
  /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/,
  '3 to 63 lower-case letters, digits or inner "-"',
)
/** Cloudflare's ids are random UUIDs. Templates have placeholders, which unrelated apps share. */
const REAL_ID =
  /^(?!(.)\1{7}|12345678)[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/
const BATCH_SECONDS: Kind<number> = {
  name: 'a number from 0 to 60',
  has: (one): one is number => typeof one === 'number' && one >= 0 && one <= 60,
}
const PRODUCTS: Readonly<Record<WorkerdBinding['type'], string>> = {
  'durable-object': 'Durable Objects',
  d1: 'D1',
  r2: 'R2',
  shared: 'D1 or R2',
  queue: 'Queues',
  workflow: 'Workflows',
  service: 'service bindings',
  'rate-limit': 'rate limits',
  version: 'version metadata',
}

/** Names the products for which the project needs workerd. */
export function productsOf(config: WorkerdConfig): string[] {
  const types = new Set(config.env.map(([, { type }]) => type))
  if (config.migrations.length + config.classExports.length > 0) types.add('durable-object')
  if (config.consumers.length > 0) types.add('queue')
  if (config.workflows.length > 0) types.add('workflow')
  return [...types].map((type) => PRODUCTS[type])
}

export function databasesOf(table: Table, root: string): Database[] {
  const original = table.get('userConfigPath', TEXT)
  return table.entries('d1_databases').map((entry) => {
    entry.ignore(['database_id', 'preview_database_id', 'database_internal_env', 'remote'])
    entry.withoutEffect(['jurisdiction'])
    const binding = entry.required('binding', NAME)
    const folder = entry.get('migrations_dir', TEXT) ?? 'migrations'
    const pattern = entry.get('migrations_pattern', TEXT)?.replaceAll('\\', '/')
    // In a generated file, the path may still be relative to the file from which it was generated.
    const isMoved = original !== undefined && !existsSync(resolve(root, folder))
    const name = entry.get('database_name', TEXT)
    const id = `${entry.values.database_id ?? ''}`.toLowerCase()
    return {
      binding,
      database: name || entry.get('database_id', TEXT) || binding,
      ...(!name && { identity: { isUnnamed: true } }),
      ...(name && id && { identity: { placeholder: id } }),
      ...(REAL_ID.test(id) && { identity: { id } }),
      migrationsDirectory: isMoved ? resolve(root, original, '..', folder) : resolve(root, folder),
      ...(pattern !== undefined && {
        migrationsPattern: relative(resolve(root, folder), resolve(root, pattern)),
      }),
      migrationsTable: entry.get('migrations_table', NAME) ?? 'd1_migrations',
    }
  })
}

export function workerdConfigOf(
  table: Table,
  own: OwnNames,
  databases: readonly Database[],
): WorkerdConfig {
  const [queues] = table.section('queues')
  const exported = exportsByType(table)
  const workflows = new Map<string, Workflow>()
  for (const [className, entry] of exported.workflow) addWorkflow(workflows, entry, className)
  for (const [, entry] of exported.worker) entry.withoutEffect(['cache'])
  const declared: Declared[] = [
    ...table
      .section('durable_objects')
      .flatMap((objects) => objects.withoutEffect(['code_update_strategy']).entries('bindings'))
      .map((entry) => objectBinding(entry, own)),
    ...databases.map(
      ({ binding, database, identity }): Entry => [binding, { type: 'd1', database, ...identity }],
    ),
    ...table.entries('r2_buckets').map((entry) => bucketBinding(entry, own)),
    ...(queues?.entries('producers') ?? []).map((entry) => queueBinding(entry, own)),
    ...table.entries('workflows').map((entry) => workflowBinding(entry, own, workflows)),
    ...table.entries('services').map((entry) => serviceBinding(entry, own)),
    ...table.entries('ratelimits').map(rateLimitBinding),
    ...table
      .section('unsafe')
      .flatMap((unsafe) => unsafe.withoutEffect(['metadata']).entries('bindings'))
      .map(unsafeBinding),
    ...table
      .section('version_metadata')
      .map((entry): Entry => [entry.required('binding', NAME), { type: 'version' }]),
  ]
  return {
    ...lifecycleOf(table, exported['durable-object']),
    env: declared.filter((one): one is Entry => typeof one[1] !== 'string'),
    unavailable: declared.filter((one): one is Unavailable => typeof one[1] === 'string'),
    consumers: consumersOf(queues?.entries('consumers') ?? []),
    workflows: [...workflows.values()],
  }
}

type Exported = Record<'durable-object' | 'workflow' | 'worker', [name: string, entry: Table][]>

function exportsByType(table: Table): Exported {
  const exported: Exported = { 'durable-object': [], workflow: [], worker: [] }
  for (const all of table.section('exports')) {
    for (const name of Object.keys(all.values)) {
      if (!CLASS_NAME.has(name)) throw all.error(name, `must be ${CLASS_NAME.name}`)
      const entry = all.table(name)
      const type = entry.required('type', oneOf('durable-object', 'workflow', 'worker'))
      exported[type].push([name, entry])
    }
  }
  return exported
}

function objectBinding(entry: Table, own: OwnNames): Declared {
  const name = entry.withoutEffect(['environment']).required('name', NAME)
  const className = entry.required('class_name', CLASS_NAME)
  const script = entry.get('script_name', TEXT)
  if (script && !own.includes(script)) return [name, `a Durable Object of the Worker ${script}`]
  return [name, { type: 'durable-object', className }]
}

function bucketBinding(entry: Table, own: OwnNames): Entry {
  entry.ignore(['preview_bucket_name', 'remote', 'local_dev']).withoutEffect(['jurisdiction'])
  const name = entry.required('binding', NAME)
  const bucket = entry.get('bucket_name', BUCKET) ?? resourceName(own, name)
  if (BUCKET.has(bucket)) return [name, { type: 'r2', bucket }]
  throw entry.error('bucket_name', `is required, because the default ${bucket} is not a valid name`)
}

function queueBinding(entry: Table, own: OwnNames): Entry {
  const name = entry.ignore(['remote']).withoutEffect(['delivery_delay']).required('binding', NAME)
  return [name, { type: 'queue', queue: entry.get('queue', NAME) ?? resourceName(own, name) }]
}

/** Returns the name that wrangler gives a resource that the file leaves unnamed. */
function resourceName([name = 'worker']: OwnNames, binding: string): string {
  return `${name}-${binding}`.toLowerCase().replaceAll('_', '-')
}

function consumersOf(entries: readonly Table[]): QueueConsumer[] {
  const consumed = entries.map((entry) => entry.required('queue', NAME))
  return entries.map((entry, at) => {
    const queue = entry.required('queue', NAME)
    if (consumed.indexOf(queue) !== at) throw entry.error('queue', `repeats ${queue}`)
    entry.withoutEffect(['visibility_timeout_ms']).get('type', oneOf('worker'))
    const deadLetterQueue = entry.get('dead_letter_queue', NAME)
    if (deadLetterQueue !== undefined && !consumed.includes(deadLetterQueue)) {
      entry.warn(
        'dead_letter_queue',
        `is ${deadLetterQueue}, which this project does not consume. Dead letters are stored with this function, so no other function receives them`,
      )
    }
    const settings = Object.entries({
      maxBatchSize: entry.get('max_batch_size', integer(1, 100)),
      maxBatchTimeout: entry.get('max_batch_timeout', BATCH_SECONDS),
      maxRetries: entry.get('max_retries', integer(0)),
      retryDelay: entry.get('retry_delay', integer(0)),
      maxConcurrency: entry.get('max_concurrency', integer(0, 1024)),
      deadLetterQueue,
    } satisfies Record<Exclude<keyof QueueConsumer, 'queue'>, unknown>)
    return { queue, ...Object.fromEntries(settings.filter(([, value]) => value !== undefined)) }
  })
}

function workflowBinding(entry: Table, own: OwnNames, all: Map<string, Workflow>): Declared {
  const name = entry.ignore(['remote']).required('binding', NAME)
  const script = entry.get('script_name', TEXT)
  if (script && !own.includes(script)) {
    entry.ignoreAll()
    return [name, `a Workflow of the Worker ${script}`]
  }
  const workflow = addWorkflow(all, entry, entry.required('class_name', CLASS_NAME))
  return [name, { type: 'workflow', workflow }]
}

/**
 * Returns the Workflow's name. Several bindings and an entry of `exports` may describe the same
 * Workflow.
 */
function addWorkflow(all: Map<string, Workflow>, entry: Table, className: string): string {
  entry.withoutEffect(['concurrency', 'schedules', 'default_retention', 'jurisdiction'])
  const name = entry.required('name', NAME)
  const known = all.get(name)
  if (known !== undefined && known.className !== className) {
    throw entry.error('name', `must belong to one class, but ${name} is also ${known.className}`)
  }
  const steps = entry.table('limits').get('steps', integer(1))
  all.set(name, { ...known, name, className, ...(steps && { steps }) })
  return name
}

function serviceBinding(entry: Table, own: OwnNames): Declared {
  entry.ignore(['remote']).withoutEffect(['props', 'environment'])
  const name = entry.required('binding', NAME)
  const target = entry.required('service', NAME)
  const exported = entry.get('entrypoint', NAME) ?? 'default'
  const service = own.includes(target) ? null : target
  if (service !== null && !isFunctionName(service)) {
    return [name, `the Worker ${service} (not a valid function name)`]
  }
  return [name, { type: 'service', service, entrypoint: exported === 'default' ? null : exported }]
}

function rateLimitBinding(entry: Table): Entry {
  const namespace = entry.required('namespace_id', NAME)
  const simple = entry.table('simple')
  const limit = simple.required('limit', integer(0))
  const period = simple.required('period', oneOf(10, 60))
  return [entry.required('name', NAME), { type: 'rate-limit', namespace, limit, period }]
}

/** Older projects declare their rate limits in `unsafe.bindings`. */
function unsafeBinding(entry: Table): Declared {
  const type = entry.required('type', NAME)
  if (type === 'ratelimit') return rateLimitBinding(entry)
  return [entry.ignoreAll().required('name', NAME), `Cloudflare's "${type}"`]
}
