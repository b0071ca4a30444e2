/** docs/reference/admin.md: the public rows of protocol/admin/. */
import type { JsonSchema } from '../../protocol/admin/fields.ts'
import { CHANGE } from '../../protocol/admin/members.ts'
import {
  ADMIN_TABLE,
  fieldsOf,
  PUBLIC_NAMES,
  type PublicName,
  routeOf,
} from '../../protocol/admin/table.ts'
import { code, type Page, table } from './markdown.ts'

export function adminPage(): Page {
  return {
    title: 'Admin operations',
    blocks: [
      'A program runs an operation with `administer(db, name, args)`, and HTTP takes the same arguments as a JSON body. [The guide](../guide/admin.md) has examples. An argument with `?` is optional, and an unknown one is refused. For an operation on a bucket, a named user also needs a grant on that bucket.',
      'With `dryRun`, nothing is changed. A change of members or settings then returns its usual result, and any other operation returns `{dryRun, losses}`. Each [loss](library.md#loss) has a `kind` and a `text`.',
      '*Role* is the weakest role of a token that may run the operation: `read`, `write` or `admin`. A [named user](../guide/users.md) has a token of its own, and its *grants* say which keys and buckets it may use. An *object* is a file in a bucket. The [history](semantics.md#history) is the record of recent changes that watches read.',
      'The argument `consistency` has two values. With `stale`, the node answers from its own state, which may be behind. With `fallback`, it does so only when no majority answers, and only for a bucket with `staleReads`. The limits `quotaBytes`, `quotaObjects`, `zonesMin` and `staleReads` are the flags `--max-size`, `--max-objects`, `--zones` and `--stale-reads` of [`bucket set`](commands.md#bucket-set).',
      ...PUBLIC_NAMES.flatMap(blocksOf),
    ],
    problems: [],
  }
}

function blocksOf(name: PublicName): string[] {
  const row = ADMIN_TABLE[name]
  const result =
    row.result === CHANGE
      ? 'a [`ChangeResult`](library.md#changeresult)'
      : code(outlineOf(row.result.schema))
  const args = Object.entries(fieldsOf(row)).map(([word, { rule, fits, fallback, schema }]) => [
    code(fits(fallback) ? `${word}?` : word),
    rule,
    fallback === undefined
      ? `${schema.description ?? ''}`
      : `by default ${code(JSON.stringify(fallback))}`,
  ])
  return [
    `## ${name}`,
    `${row.summary.replace(/^./, (first) => first.toUpperCase())}. Returns ${result}.`,
    `Role: ${row.role}. Route: ${code(routeOf(name).join(' '))}. Command: ${code(`${row.command}`)}.`,
    table(['argument', 'value', 'meaning'], args),
  ]
}

/** Returns a text such as `[{name, bytes?}]`. */
function outlineOf({ type, items, properties, required }: JsonSchema): string {
  if (type === 'array') return `[${outlineOf(items as JsonSchema)}]`
  if (type !== 'object') return `${type}`
  const names = Object.keys(properties ?? {})
  return `{${names.map((one) => ((required as string[]).includes(one) ? one : `${one}?`)).join(', ')}}`
}
