/**
 * docs/reference/library.md: all that the package exports, and the types that their signatures
 * name.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SymbolFlags, type Symbol as TsSymbol } from 'typescript/sync'
import { type Declared, declared } from './declarations.ts'
import { code, fenced, mismatches, type Page, prose, table } from './markdown.ts'
import { ROOT, type Source } from './source.ts'

/** By the source file of each export target. What two of them export stands under the first. */
const TARGETS: Readonly<Record<string, { readonly heading: string; readonly what: string }>> = {
  'client/node.ts': {
    heading: 'raft-p2p/client',
    what: 'The client library in Node, Bun and Deno.',
  },
  'client/client.ts': {
    heading: 'raft-p2p/client in a browser',
    what: 'The same library without `topic`, `role` and `tls`, and without a cron parser.',
  },
  'server/node.ts': {
    heading: 'raft-p2p',
    what: 'A node inside your program, and your own state machine.',
  },
  'node/testing/testing.ts': {
    heading: 'raft-p2p/testing',
    what: 'A simulated cluster in virtual time, to test a state machine.',
  },
  'server/admin.ts': {
    heading: 'raft-p2p/admin',
    what: 'Apps, undo and backups, for Node, Bun and Deno.',
  },
  'client/cron.ts': { heading: 'raft-p2p/cron', what: 'The adapter for node-cron.' },
  'client/keyv.ts': { heading: 'raft-p2p/keyv', what: 'The adapter for Keyv.' },
  'client/unstorage.ts': { heading: 'raft-p2p/unstorage', what: 'The adapter for unstorage.' },
  'objects/chunks/chunks.ts': {
    heading: 'raft-p2p/chunks',
    what: 'Files and requests for bulk data beside a state machine of your own.',
  },
}

/** These types are computed from the rows that admin.md shows. */
const OF_ADMIN_TABLE = ['PublicName', 'ArgumentsOf', 'ResultOf', 'DryRunOf']

/** `connect` first, then the other functions, classes, constants and types. */
const ORDER = [SymbolFlags.Function, SymbolFlags.Class, SymbolFlags.Variable, SymbolFlags.Type]

function sorted(symbols: Iterable<TsSymbol>): TsSymbol[] {
  const rank = ({ name, flags }: TsSymbol): number =>
    name === 'connect' ? -1 : ORDER.findIndex((kind) => flags & kind)
  return [...symbols].sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, 'en'))
}

export function libraryPage(source: Source): Page {
  const shown = new Map<TsSymbol, readonly Declared[]>()
  const show = (symbol: TsSymbol): void => {
    const nodes = source.declarationsOf(symbol)
    shown.set(
      symbol,
      nodes.map((node) => declared(source, node)),
    )
  }
  const blocksOf = (symbol: TsSymbol): string[] => (shown.get(symbol) ?? []).flatMap(entryOf)

  const sections = Object.entries(TARGETS).flatMap(([path, { heading, what }]) => {
    const all = sorted(source.exportsOf(path).values())
    const fresh = all.filter((symbol) => !shown.has(symbol))
    fresh.forEach(show)
    const names = all.map(({ name }) => code(name)).join(', ')
    return [`## ${heading}`, what, `Exports: ${names}.`, ...fresh.flatMap(blocksOf)]
  })

  const exported = new Set(shown.keys())
  // The loop also visits what it adds.
  for (const entries of shown.values()) {
    for (const symbol of withMembers(entries).flatMap(({ mentions }) => mentions)) {
      if (OF_ADMIN_TABLE.includes(symbol.name)) continue
      if (!shown.has(symbol) && !(symbol.flags & SymbolFlags.TypeParameter)) show(symbol)
    }
  }
  const others = sorted(shown.keys()).filter((symbol) => !exported.has(symbol))

  const undocumented = withMembers([...shown.values()].flat()).filter(
    ({ docstring, isType }) => docstring === '' && !isType,
  )
  return {
    title: 'Library reference',
    blocks: [
      table(
        ['import', 'what it is'],
        Object.values(TARGETS).map(({ heading, what }) => [linkTo(heading), what]),
      ),
      'Error codes: [errors.md](errors.md). The options of `createNode`: [configuration.md](configuration.md).',
      'A *function* is a deployed [app](../guide/workers.md). A [named user](../guide/users.md) has a token of its own, and its *grants* say which keys and buckets it may use. The [history](semantics.md#history) is the record of recent changes that watches read. A [zone](../operating/storage.md#zones) is a group of members that may fail together, such as those in one home. A *target* is the folder or bucket that holds [backups](../operating/backups.md), and the *scheduled target* is the one of `backup schedule`. Its [retention](../operating/backups.md#retention) says which backups stay. A *tick* is one of the times at which a [schedule](../guide/locks.md#schedules) is due. An *older node* runs an earlier release of raft-p2p, which lacks the field.',
      ...sections,
      '## Other types',
      'The signatures above name these types. The package does not export them.',
      ...others.flatMap(blocksOf),
    ],
    problems: [
      ...mismatches(targetFiles(), TARGETS, 'TARGETS of scripts/reference/library.ts'),
      ...undocumented.map(({ place, name }) => `${place}: ${name} has no docstring`),
    ],
  }
}

function targetFiles(): string[] {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const found = JSON.stringify(exports).matchAll(/\.\/dist\/(?:cjs\/)?([\w/-]+)\.js/g)
  // The entries for Bun only pass on those for Node.
  return [...new Set([...found].map(([, path]) => `${path}.ts`))].filter(
    (path) => !path.startsWith('bun/'),
  )
}

function linkTo(heading: string): string {
  return `[${heading}](#${heading.replace('/', '').replaceAll(' ', '-')})`
}

function withMembers(entries: readonly Declared[]): Declared[] {
  return entries.flatMap((entry) => [entry, ...entry.members])
}

function entryOf({ name, signature, docstring, members }: Declared): string[] {
  const fields = members.filter(({ isCallable }) => !isCallable)
  const methods = members.filter(({ isCallable }) => isCallable)
  return [
    `### ${name}`,
    fenced('ts', signature),
    prose(docstring),
    table(
      ['property', 'meaning'],
      fields.map((field) => [code(field.signature), field.docstring]),
    ),
    ...methods.flatMap((method) => [
      `#### ${name}.${method.name}`,
      fenced('ts', method.signature),
      prose(method.docstring),
    ]),
  ]
}
