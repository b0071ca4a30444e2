/**
 * Decides at a deploy which function owns each D1 database and R2 bucket of the new version. The
 * owner, called the *keeper*, has the data in its bucket. A binding never switches to other data
 * unless the user asks for that.
 */

import { UsageError } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { askFiles } from '../../client/file-requests.ts'
import type { Access } from '../../hosting/access.ts'
import type { Project } from '../build/project/project.ts'
import type { Bindings, FunctionRecord } from '../store/record.ts'
import { keptStores, type SharedStore, type Store, storeText } from '../store/workerd-bindings.ts'
import { bucketOf } from '../workerd/account.ts'
import { prefixOfStore } from '../workerd/data-paths.ts'
import { givenIdOf, haveOtherIds } from './database-ids.ts'
import { counterpartIn, missingKeeperNote, usesOf, withEnv } from './shared-data.ts'

export interface Situation {
  readonly access: Access
  readonly project: Project
  readonly present: FunctionRecord
  readonly others: readonly FunctionRecord[]
  /** The function that `--share-with` names, or null for `none`. */
  readonly wanted: string | null | undefined
}

/**
 * Returns the bindings to store, each with its owning app, and adds to `notes` what the user should
 * know.
 */
export async function withKeepers(situation: Situation, notes: Set<Text>): Promise<Bindings> {
  const { project, wanted, others } = situation
  const { bindings } = project.stored
  const stores = keptStores(bindings.workerd)
  if (wanted && !stores.some((store) => offersOf(store, others, wanted).length > 0)) {
    throw new UsageError(
      `--share-with must name another deployed function with a database or bucket of ${project.name}, but names ${wanted}`,
      advice`See them with: ${onCluster('functions')}`,
    )
  }
  if (stores.length === 0) return bindings
  const shared = new Map<unknown, SharedStore | null>()
  for (const store of stores) shared.set(store, await choose(store, situation, notes))
  const origin = project.config?.name ?? project.name
  return { ...withEnv(bindings, (one) => shared.get(one) ?? one), origin }
}

/**
 * A *store* is a database or a bucket. Returns the other function's store that this binding should
 * use, or null if the function owns the store itself.
 */
async function choose(
  store: Store,
  situation: Situation,
  notes: Set<Text>,
): Promise<SharedStore | null> {
  const { access, present, others, wanted } = situation
  const text = storeText(store)
  const before = counterpartIn(present.bindings, store)
  const sharing = (one: SharedStore): SharedStore => {
    notes.add(
      missingKeeperNote(one, others) ?? `The ${text} is shared with ${one.keeper}, which keeps it.`,
    )
    return one
  }
  const [named] = wanted ? offersOf(store, others, wanted) : []
  if (named !== undefined && named.keeper !== present.name) {
    if (await hasData(access, present.name, store))
      notes.add(`The earlier ${text} of ${present.name} stays: --share-with none returns to it.`)
    return sharing(named)
  }
  if (wanted === null && before?.type === 'shared')
    notes.add(`${present.name} now has its own ${text}, without the data of ${before.keeper}.`)
  if (wanted === null) return null
  if (before?.type === 'shared') return sharing({ ...before, declared: store })
  const [first, ...rest] = preferred(offersOf(store, others), others)
  if (first === undefined || isUsed(present.name, store, others)) return null
  if (haveOtherIds(first.declared, first.kept)) {
    if (before === undefined)
      notes.add(
        `The ${text} is not shared with the function ${first.keeper}: their database_id differs.`,
      )
    return null
  }
  const reason =
    before !== undefined || (await hasData(access, present.name, store))
      ? 'each has its own'
      : rest.length > 0
        ? `${rest[0]?.keeper} has such a one too`
        : doubtOf(first, situation)
  if (reason === null) return sharing(first)
  notes.add(
    `The ${text} is not shared with the function ${first.keeper}: ${reason}. To use the data of ${first.keeper}, deploy again with --share-with ${first.keeper}`,
  )
  return null
}

/**
 * Lists the stores that other functions own under this name or id. With `wanted`, it lists only the
 * one that this function owns or uses.
 */
function offersOf(
  declared: Store,
  others: readonly FunctionRecord[],
  wanted?: string,
): SharedStore[] {
  return others.flatMap(({ name: keeper, bindings }) => {
    if (keeper !== (wanted ?? keeper)) return []
    const all = keptStores(bindings.workerd)
    const kept =
      all.find((one) => idOf(one) !== undefined && idOf(one) === idOf(declared)) ??
      counterpartIn(bindings, declared)
    if (kept?.type === 'shared') return wanted ? { ...kept, declared } : []
    return kept === undefined ? [] : { type: 'shared', declared, keeper, kept }
  })
}

/**
 * If several functions have a matching store, prefers the original to its copies and to unrelated
 * stores of the same name.
 */
function preferred(offers: SharedStore[], others: readonly FunctionRecord[]): SharedStore[] {
  const tests: ((offer: SharedStore) => boolean)[] = [
    haveSameId,
    ({ declared, kept }) => !haveOtherIds(declared, kept),
    ({ keeper, kept }) => isUsed(keeper, kept, others),
    ({ keeper }) => (originOf(keeper, others) ?? keeper) === keeper,
  ]
  return tests.reduce((left, test) => (left.some(test) ? left.filter(test) : left), offers)
}

/** Returns why an equal name may not mean the same data, or null. */
function doubtOf(offer: SharedStore, { project, others }: Situation): string | null {
  const { declared, kept, keeper } = offer
  if ([declared, kept].some((one) => one.type === 'd1' && one.isUnnamed))
    return 'only a database_name or a real database_id is shared'
  // A stored version may lack its `database_id` or its placeholder, so the owner's wrangler file
  // may have another id.
  if (givenIdOf(declared) !== undefined && !haveSameId(offer))
    return `the deployed version of ${keeper} does not tell its database_id`
  // The environments of a project are often copies of one section, with the same name and
  // placeholder id, and must not share data for that. A bucket has only a name, which proves enough
  // unless its owner's stored version has no `origin`: each environment of those has its own
  // bucket.
  const isProven =
    declared.type === 'r2' ? originOf(keeper, others) !== undefined : idOf(declared) !== undefined
  const sibling = others.find(
    ({ name, bindings }) =>
      bindings.origin !== project.config?.name &&
      project.config?.environmentNames?.includes(bindings.origin ?? name) &&
      counterpartIn(bindings, declared),
  )
  if (sibling && !isProven) return `${sibling.name} is another environment of this project`
  const hasEnvironments = new Set(project.config?.environmentNames).size > 1
  if (hasEnvironments && !isProven && originOf(keeper, others) === undefined)
    return `${keeper} may be another environment of this project`
  // A project that is deployed under several names, as for a test, has separate data for each. A
  // stored version without `origin` does not tell which project it came from.
  const own = project.config?.name ?? project.name
  const isTwin =
    (own !== project.name && originOf(keeper, others) === undefined) ||
    others.some(({ name, bindings }) => own === (bindings.origin ?? name))
  return isTwin ? `${project.name} may be a copy of a deployed project` : null
}

function originOf(name: string, others: readonly FunctionRecord[]): string | undefined {
  return others.find((one) => one.name === name)?.bindings.origin
}

function isUsed(keeper: string, store: Store, others: readonly FunctionRecord[]): boolean {
  return usesOf(keeper, others).some(({ kept }) => storeText(kept) === storeText(store))
}

function idOf(store: Store): string | undefined {
  return store.type === 'd1' ? store.id : undefined
}

function haveSameId({ declared, kept }: SharedStore): boolean {
  return givenIdOf(declared) !== undefined && givenIdOf(declared) === givenIdOf(kept)
}

/** Data stays in a function's bucket when the function or its binding is removed. */
async function hasData({ client }: Access, name: string, store: Store): Promise<boolean> {
  const page = { bucket: bucketOf(name), prefix: prefixOfStore(store), delimiter: '/', after: '' }
  return askFiles(client, 'list', page).then(
    ({ head }) => head.prefixes.length > 0 || (store.type === 'r2' && head.files.length > 0),
    (error) => (error?.code === 'not-found' ? false : Promise.reject(error)),
  )
}
