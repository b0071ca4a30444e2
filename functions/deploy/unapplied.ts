/** Names the migrations that a deployed project still needs. It never fails, nor waits for long. */

import { setTimeout as pause } from 'node:timers/promises'
import { decodeJson } from '../../base/json.ts'
import { advice, onCluster, plain, type Text } from '../../base/pure/advice.ts'
import { askFiles } from '../../client/file-requests.ts'
import type { Access } from '../../hosting/access.ts'
import { pastable } from '../../options/data-flag.ts'
import type { Config } from '../build/project/config.ts'
import { namesModule } from '../build/project/entry.ts'
import type { Plan } from '../build/project/plan.ts'
import type { FunctionRecord } from '../store/record.ts'
import { bucketOf } from '../workerd/account.ts'
import { prefixOfStore } from '../workerd/data-paths.ts'
import { askDatabase } from '../workerd/database-requests.ts'
import { migrationNames, sharesMigrations } from './migration-files.ts'

type Declared = Config['databases'][number]

/** A large database may take a minute to open after a deploy. */
const WAIT_MS = 1500
const NAMES_MAX = 5

/** `flags` are further flags that `d1 migrate` needs. Null leaves one out. */
export async function migrationWarnings(
  access: Access,
  { config, path }: Plan,
  record: FunctionRecord,
  flags: Readonly<Record<string, string | null>>,
): Promise<Text[]> {
  if (config === null) return []
  const warningOf = async (declared: Declared): Promise<Text[]> => {
    const { database } = declared
    const names = migrationNames(declared)
    const applied = await inTime((end) => appliedIn(access, record, declared, end))
    const words = Object.entries({
      function: record.name,
      database: config.databases.length > 1 ? database : null,
      ...flags,
    }).flatMap(([flag, value]) => (value === null ? [] : [`--${flag}`, value]))
    const project = namesModule(path) ? config.file : path
    const command = `d1 migrate ${[project, ...words].map(pastable).join(' ')}`
    if (applied === null)
      return [
        advice`the database ${database} has not answered yet. To see whether it lacks migrations:\n  ${onCluster(`${command} --dry-run`)}`,
      ]
    const missing = names.filter((name) => !applied.includes(name))
    // Databases without `migrations_dir` all get the same default folder, although its migrations
    // are usually meant for only one of them.
    const isAmbiguous = config.databases.some((other) => sharesMigrations(declared, other))
    if (missing.length === 0) return []
    const more = missing.length > NAMES_MAX ? ` and ${missing.length - NAMES_MAX} more` : ''
    const remedy = isAmbiguous ? 'If they are meant for this database, run' : 'Apply them with'
    return [
      advice`the database ${database} has unapplied migrations: ${missing.slice(0, NAMES_MAX).join(', ')}${more}. ${remedy}:\n  ${onCluster(command)}`,
    ]
  }
  // `migrationNames` throws for a database without migrations.
  const all = await Promise.all(config.databases.map((one) => warningOf(one).catch(() => [])))
  return [...new Map(all.flat().map((text) => [plain(text), text])).values()]
}

/**
 * Whether a database has unapplied migrations. One that does not answer in time counts as migrated.
 */
export async function lacksMigrations(
  access: Access,
  { config }: Plan,
  record: FunctionRecord,
): Promise<boolean> {
  const lacks = async (declared: Declared): Promise<boolean> => {
    const names = migrationNames(declared)
    const applied = await inTime((end) => appliedIn(access, record, declared, end))
    return applied !== null && names.some((name) => !applied.includes(name))
  }
  const all = config?.databases.map((one) => lacks(one).catch(() => false)) ?? []
  return (await Promise.all(all)).includes(true)
}

/** Returns null if the work fails or is late. */
function inTime<T>(work: (end: AbortSignal) => Promise<T>): Promise<T | null> {
  const end = AbortSignal.timeout(WAIT_MS)
  // The work gets a moment to withdraw its request.
  const late = pause(WAIT_MS + 500, null, { ref: false })
  return Promise.race([work(end).catch(() => null), late])
}

async function appliedIn(
  access: Access,
  { name, bindings }: FunctionRecord,
  { binding, database, migrationsTable: table }: Declared,
  end: AbortSignal,
): Promise<string[]> {
  const bound = bindings.workerd?.env[binding]
  const target =
    bound?.type === 'shared' && bound.kept.type === 'd1'
      ? { name: bound.keeper, database: bound.kept.database }
      : { name, database: bound?.type === 'd1' ? bound.database : database }
  const { head } = await askFiles(access.client, 'list', {
    bucket: bucketOf(target.name),
    prefix: prefixOfStore({ type: 'd1', ...target }),
    delimiter: '',
    after: '',
  })
  // A database that does not exist yet needs no host to answer, and is not created.
  if (head.files.length === 0) return []
  const request = { type: 'applied', table } as const
  return decodeJson(await askDatabase(access, target, request, WAIT_MS, undefined, end)) as string[]
}
