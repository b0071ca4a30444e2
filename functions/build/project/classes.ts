/**
 * Decides under which storage key each Durable Object class keeps its data. A deployed class leaves
 * the result only by an explicit deletion, and a key is never given out twice.
 *
 *     migration           classes and their keys      retired keys
 *     v1: new A           A: A
 *     v2: rename A to B   B: A
 *     v3: new A           B: A, A: A-<hash of v3>
 *     v4: delete B        A: A-<hash of v3>           A
 */

import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { UsageError } from '../../../base/command-error.ts'
import type { Text } from '../../../base/pure/advice.ts'
import type { Bindings } from '../../store/record.ts'
import type { ObjectClass, WorkerdBindings } from '../../store/workerd-bindings.ts'
import { SERVER_CLASS } from '../../workerd/server-program.ts'
import type { ClassExport, Lifecycle, Migration, NewClass } from './class-config.ts'

export type Classes = Pick<WorkerdBindings, 'classes' | 'migrationTag' | 'retiredKeys'>

export const NO_CLASSES: Classes = { classes: [], migrationTag: null }
export const HOW_TO_END_A_CLASS =
  'To keep its data under a new name, add a migration with "renamed_classes"; to give the data up, one with "deleted_classes". In "exports", use the state "renamed" or "deleted"'

/**
 * Leaves out the class that runs a server (SERVER_CLASS), which stores nothing, and so needs no
 * migration.
 */
export function withData(all: Classes = NO_CLASSES): Classes {
  return { ...all, classes: all.classes.filter(({ className }) => className !== SERVER_CLASS) }
}

/**
 * Whether two versions keep the same classes under the same keys, and have retired the same keys.
 */
export function haveSameClasses(one: Bindings, other: Bindings): boolean {
  const keysOf = ({ workerd }: Bindings): unknown => [
    new Map(withData(workerd).classes.map(({ className, storageKey }) => [className, storageKey])),
    new Set(workerd?.retiredKeys),
  ]
  return isDeepStrictEqual(keysOf(one), keysOf(other))
}

/**
 * Returns the classes of the next version. `bound` names the classes that have a binding. Adds to
 * `warnings`, and throws UsageError.
 */
export function nextClasses(
  deployed: Classes,
  { migrations, classExports }: Lifecycle,
  bound: readonly string[],
  warnings: Text[],
): Classes {
  const ledger = new Ledger(deployed)
  if (classExports.length > 0) reconcile(ledger, classExports)
  else migrate(ledger, migrations, deployed.migrationTag)
  const ended = [
    ...migrations.flatMap(({ deleted, renamed }) => [
      ...deleted,
      ...renamed.map((one) => one.from),
    ]),
    ...classExports.map(({ className }) => className),
  ]
  for (const className of bound) {
    if (ledger.live.has(className)) continue
    if (ended.includes(className) || classExports.length > 0) {
      throw new UsageError(
        `a Durable Object binding needs the class ${className}, but it is deleted, renamed or not declared`,
      )
    }
    warnings.push(`no migration creates the class ${className}: it is created with SQLite storage`)
    ledger.create({ className, hasSql: true }, '')
  }
  return {
    classes: [...ledger.live.values()],
    migrationTag: migrations.at(-1)?.tag ?? deployed.migrationTag,
    ...(ledger.retired.size > 0 && { retiredKeys: [...ledger.retired] }),
  }
}

/**
 * Returns the classes of a first deploy into a bucket that still has the data of a removed project,
 * whose classes are `kept`. Each class of `fresh` gets the data of the kept class of the same name,
 * and never that of a deleted or another class.
 */
export function besideKept(fresh: Classes, kept: Classes, warnings: Text[]): Classes {
  const ledger = new Ledger(kept)
  for (const one of fresh.classes) if (!ledger.live.has(one.className)) ledger.create(one, '')
  const isUsed = (one: ObjectClass): boolean =>
    fresh.classes.some(({ className }) => className === one.className)
  for (const { className } of kept.classes.filter((one) => !isUsed(one))) {
    warnings.push(`the removed function had the class ${className}, whose data stays in the bucket`)
  }
  const all = [...ledger.live.values()]
  return { ...fresh, classes: all.filter(isUsed), retiredKeys: [...ledger.retired] }
}

/** Adds the classes that `besideKept` has left out, so that a later project finds their data. */
export function withUnused(deployed: Classes, kept: Classes | null): Classes {
  const { classes, retiredKeys = [] } = deployed
  const isUnused = ({ className, storageKey }: ObjectClass): boolean =>
    !retiredKeys.includes(storageKey) &&
    !classes.some((one) => one.className === className || one.storageKey === storageKey)
  return { ...deployed, classes: [...classes, ...(kept?.classes.filter(isUnused) ?? [])] }
}

/**
 * Applies the migrations after `deployedTag`. As in wrangler, that is all of them if the file no
 * longer has this tag.
 */
function migrate(ledger: Ledger, all: readonly Migration[], deployedTag: string | null): void {
  const appliedCount = all.findIndex(({ tag }) => tag === deployedTag) + 1
  const isTagLost = deployedTag !== null && appliedCount === 0
  // A class that was deployed without a migration may be declared by one later, and then keeps its
  // data. But if the file lacks the deployed tag, such a migration is more likely an old one.
  const adoptable = new Set(isTagLost ? [] : ledger.live.keys())
  const hint = isTagLost
    ? `The deployed version is at the migration "${deployedTag}", which the file lacks: put it back`
    : null
  for (const [at, { tag, deleted, renamed, created }] of all.entries()) {
    if (at < appliedCount) {
      for (const { className } of created) adoptable.delete(className)
      for (const { to } of renamed) adoptable.delete(to)
      continue
    }
    const expect = (className: string, exists: boolean, verb: string): void => {
      if (ledger.live.has(className) === exists) return
      const found = exists ? 'no earlier migration creates it' : 'it already exists'
      throw new UsageError(
        `the migration "${tag}" ${verb} the class ${className}, but ${found}`,
        hint,
      )
    }
    for (const className of deleted) {
      expect(className, true, 'deletes')
      adoptable.delete(className)
      ledger.delete(className)
    }
    for (const { from, to } of renamed) {
      expect(from, true, 'renames')
      expect(to, false, `renames ${from} to`)
      adoptable.delete(from)
      ledger.rename(from, to)
    }
    for (const one of created) {
      if (adoptable.delete(one.className)) continue
      expect(one.className, false, 'creates')
      ledger.create(one, tag)
    }
  }
}

/**
 * Brings the classes to the state that `exports` declares. An entry for a rename or deletion that
 * has already happened changes nothing.
 */
function reconcile(ledger: Ledger, entries: readonly ClassExport[]): void {
  for (const { state, className } of entries) if (state === 'deleted') ledger.delete(className)
  const wanted = entries.filter((entry) => entry.state === 'created')
  for (const { className, hasSql } of wanted) {
    // The loop also visits the names that it appends, and so follows a chain of renames back to the
    // first name.
    const names = [className]
    for (const name of names) {
      for (const one of entries)
        if (one.state === 'renamed' && one.to === name) names.push(one.className)
    }
    const [present, other] = names.flatMap((name) => ledger.live.get(name) ?? [])
    if (other !== undefined) {
      throw new UsageError(
        `"exports" renames ${other.className} to ${className}, but ${present?.className} has data of its own`,
      )
    }
    if (present !== undefined && present.hasSql !== hasSql) {
      const [is, was] = hasSql ? ['sqlite', 'legacy-kv'] : ['legacy-kv', 'sqlite']
      throw new UsageError(`"exports.${className}.storage" must stay ${was}, but is ${is}`)
    }
    const from = present?.className ?? names.at(-1) ?? className
    if (present === undefined) ledger.create({ className: from, hasSql }, '')
    ledger.rename(from, className)
  }
  for (const name of ledger.live.keys()) {
    if (wanted.some(({ className }) => className === name)) continue
    throw new UsageError(
      `the deployed class ${name} may have data, but "exports" does not keep it, delete it, or rename it to a declared class`,
      HOW_TO_END_A_CLASS,
    )
  }
}

/** The live classes by name, and the storage keys of the deleted ones. */
class Ledger {
  readonly live: Map<string, ObjectClass>
  readonly retired: Set<string>

  constructor({ classes, retiredKeys }: Classes) {
    this.live = new Map(classes.map((one) => [one.className, one]))
    this.retired = new Set(retiredKeys)
  }

  create({ className, hasSql }: NewClass, tag: string): void {
    const taken = [...this.retired, ...[...this.live.values()].map((one) => one.storageKey)]
    let storageKey = className
    // No identifier has a "-", so such a key is never the name of another class.
    while (taken.includes(storageKey)) {
      const hash = createHash('sha256').update(`${storageKey}\n${tag}`).digest('hex')
      storageKey = `${className}-${hash.slice(0, 8)}`
    }
    this.live.set(className, { className, storageKey, hasSql })
  }

  rename(from: string, to: string): void {
    const present = this.live.get(from)
    this.live.delete(from)
    if (present !== undefined) this.live.set(to, { ...present, className: to })
  }

  delete(className: string): void {
    const present = this.live.get(className)
    this.live.delete(className)
    if (present !== undefined) this.retired.add(present.storageKey)
  }
}
