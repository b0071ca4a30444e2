/**
 * Reads the two ways in which a wrangler file declares Durable Object classes: `migrations` and
 * `exports`. classes.ts applies them.
 */
import { type Kind, matching, oneOf, type Table, TEXT } from './wrangler-file.ts'

export interface NewClass {
  readonly className: string
  readonly hasSql: boolean
}

export interface Migration {
  readonly tag: string
  readonly deleted: readonly string[]
  readonly renamed: readonly { readonly from: string; readonly to: string }[]
  readonly created: readonly NewClass[]
}

export type ClassExport =
  | ({ readonly state: 'created' } & NewClass)
  | { readonly state: 'deleted'; readonly className: string }
  | { readonly state: 'renamed'; readonly className: string; readonly to: string }

/** At least one of the two lists is empty. */
export interface Lifecycle {
  readonly migrations: readonly Migration[]
  readonly classExports: readonly ClassExport[]
}

export const CLASS_NAME = matching(/^[\p{IDS}_$][\p{IDC}$]*$/u, 'a JavaScript identifier')
const CLASS_NAMES: Kind<string[]> = {
  name: 'a list of JavaScript identifiers',
  has: (one): one is string[] => Array.isArray(one) && one.every(CLASS_NAME.has),
}
const NO_TRANSFER = 'asks for a transfer, but objects cannot move between functions'

/** `exported` holds the entries of `exports` whose type is `durable-object`. */
export function lifecycleOf(table: Table, exported: readonly [string, Table][]): Lifecycle {
  const migrations = table.entries('migrations').map(migrationOf)
  const tags = migrations.map(({ tag }) => tag)
  const twice = tags.find((tag, at) => tags.indexOf(tag) !== at)
  if (twice !== undefined) throw table.error('migrations', `repeats the tag "${twice}"`)
  if (migrations.length > 0 && exported.length > 0) {
    throw table.error('migrations', 'and "exports" both declare Durable Objects: use one of them')
  }
  return { migrations, classExports: exported.map(([name, entry]) => classExportOf(name, entry)) }
}

function migrationOf(entry: Table): Migration {
  if (entry.has('transferred_classes')) throw entry.error('transferred_classes', NO_TRANSFER)
  const created = (key: string, hasSql: boolean): NewClass[] =>
    (entry.get(key, CLASS_NAMES) ?? []).map((className) => ({ className, hasSql }))
  return {
    tag: entry.required('tag', TEXT),
    deleted: entry.get('deleted_classes', CLASS_NAMES) ?? [],
    renamed: entry.entries('renamed_classes').map((one) => ({
      from: one.required('from', CLASS_NAME),
      to: one.required('to', CLASS_NAME),
    })),
    created: [...created('new_classes', false), ...created('new_sqlite_classes', true)],
  }
}

function classExportOf(className: string, entry: Table): ClassExport {
  if (entry.get('state', TEXT)?.includes('transfer')) throw entry.error('state', NO_TRANSFER)
  const state = entry.get('state', oneOf('created', 'deleted', 'renamed')) ?? 'created'
  if (state === 'deleted') return { state, className }
  if (state === 'renamed') return { state, className, to: entry.required('renamed_to', CLASS_NAME) }
  const storage = entry
    .withoutEffect(['container'])
    .required('storage', oneOf('sqlite', 'legacy-kv'))
  return { state, className, hasSql: storage === 'sqlite' }
}
