/**
 * `d1 migrate`. A migration and the row that records it are one transaction, so commands that race
 * or fail apply none twice.
 */

import { join } from 'node:path'
import { decodeJson } from '../../base/json.ts'
import { expandHome, INPUT_BYTES_MAX, readTextFile } from '../../base/text/read.ts'
import { type Config, configOf } from '../../functions/build/project/config.ts'
import { entryOf } from '../../functions/build/project/entry.ts'
import {
  hasWranglerFile,
  isFolder,
  wranglerFileIn,
} from '../../functions/build/project/wrangler-file.ts'
import { migrationNames, sharesMigrations } from '../../functions/deploy/migration-files.ts'
import { markDone, type Run, report, switchFlag, textFlag, UsageError } from '../command.ts'
import { type Ask, withDatabase } from './database.ts'

type Declared = Config['databases'][number]

export const migrate: Run = async (invocation) => {
  const path = expandHome(invocation.args[0] ?? '.')
  const config = await configAt(path, textFlag(invocation, 'env'))
  const owner = textFlag(invocation, 'function') ?? config.name
  const isDryRun = switchFlag(invocation, 'dry-run')
  const migrations: { database: string; name: string }[] = []
  for (const declared of chosenIn(config, textFlag(invocation, 'database'))) {
    const { database } = declared
    await withDatabase(invocation, 'migrate', database, owner, async ({ ask, secure }) => {
      for await (const name of applyMigrations(declared, ask, secure, isDryRun)) {
        migrations.push({ database, name })
        if (!isDryRun) markDone(invocation, `${name} is applied to ${database}`)
        if (!invocation.json)
          report(invocation, null, [`${database}: ${isDryRun ? 'would apply' : 'applied'} ${name}`])
      }
    })
  }
  return report(
    invocation,
    { migrations, isDryRun },
    migrations.length === 0 ? ['All migrations are applied.'] : [],
  )
}

/**
 * Loads the project's configuration. A Pages project may have no wrangler file, or `path` may be
 * its output folder, so those cases are resolved as `deploy` resolves them.
 */
async function configAt(path: string, environment: string | null): Promise<Config> {
  const touch = (): void => {}
  if (!isFolder(path)) return configOf(path, environment)
  if (hasWranglerFile(path, touch)) return configOf(wranglerFileIn(path, touch), environment)
  const { config } = await entryOf({ path, name: null, environment, mode: 'production', touch })
  return config as Config
}

/**
 * Yields the name of each migration that this call has applied, and stops at the first that fails.
 */
async function* applyMigrations(
  declared: Declared,
  ask: Ask,
  secure: (what: string) => Promise<void>,
  isDryRun: boolean,
): AsyncGenerator<string> {
  const { migrationsDirectory: folder, migrationsTable: table } = declared
  const applied = decodeJson(await ask({ type: 'applied', table })) as string[]
  const names = migrationNames(declared).filter((name) => !applied.includes(name))
  if (names.length > 0 && !isDryRun) await secure(`the migration ${names[0]}`)
  for (const name of names) {
    const sql = readTextFile(join(folder, name), INPUT_BYTES_MAX.sql)
    try {
      if (isDryRun || decodeJson(await ask({ type: 'migrate', table, name, sql }))) yield name
    } catch (error) {
      throw Object.assign(error as Error, { message: `${name}: ${(error as Error).message}` })
    }
  }
}

function chosenIn({ databases, file }: Config, wanted: string | null): Declared[] {
  const named = databases.filter(({ binding, database }) =>
    [null, binding, database].includes(wanted),
  )
  if (named[0] === undefined)
    throw new UsageError(
      `${file}: "d1_databases" has no database${wanted === null ? '' : ` ${wanted}`}`,
    )
  const chosen = named.filter(({ migrationsDirectory }) => isFolder(migrationsDirectory))
  if (chosen.length === 0)
    throw new UsageError(`there is no folder ${named[0].migrationsDirectory}`)
  const shared = chosen.find((one) => chosen.some((other) => sharesMigrations(one, other)))
  if (shared === undefined) return chosen
  throw new UsageError(
    `several databases have their migrations in ${shared.migrationsDirectory}: choose one with --database`,
  )
}
