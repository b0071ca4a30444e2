/**
 * Compares the `database_id`s of bindings. A binding never loses its data because of an id, so
 * where ids and data disagree, the user is warned.
 */
import { keptStores, type Store, storeText } from '../store/workerd-bindings.ts'
import { counterpartIn, usesOf, type Version } from './shared-data.ts'

/** Returns the id of the wrangler file, real or not, if the version has stored one. */
export function givenIdOf(store: Store): string | undefined {
  return store.type === 'd1' ? (store.id ?? store.placeholder) : undefined
}

export function haveOtherIds(one: Store, other: Store): boolean {
  const ids = [one, other].map(givenIdOf)
  return !ids.includes(undefined) && ids[0] !== ids[1]
}

/**
 * Warns of each shared database whose two functions may have meant separate databases. `own` may be
 * the function that owns the database, or one that only uses it.
 */
export function sharingWarnings(own: Version, others: readonly Version[]): string[] {
  const all = [own, ...others]
  return all.flatMap(({ name: keeper, bindings }) =>
    usesOf(keeper, keeper === own.name ? others : [own]).flatMap(({ user, declared, kept }) => {
      const present = keptStores(bindings.workerd).find((one) => storeText(one) === storeText(kept))
      if (!present || [undefined, givenIdOf(present)].includes(givenIdOf(declared))) return []
      const differs = haveOtherIds(declared, present) ? 'differs' : 'may differ'
      return `${user} uses the ${storeText(kept)} of ${keeper}, although their database_id ${differs}. To give ${user} a database of its own, deploy it with --share-with none`
    }),
  )
}

/** Within one function the name identifies a database. This warns where its ids say otherwise. */
export function namingWarnings(before: Version, { name, bindings }: Version): string[] {
  const stores = keptStores(bindings.workerd)
  const warnings = stores.flatMap((store) => {
    const text = storeText(store)
    const isNamesake = (one: Store): boolean => storeText(one) === text && haveOtherIds(one, store)
    if (stores.some(isNamesake))
      return `two bindings of ${name} use the ${text}, although their database_id differs. For two databases, give each its own database_name`
    const earlier = keptStores(before.bindings.workerd)
    if (earlier.some(isNamesake))
      return `the ${text} has another database_id now, and keeps its data. For an empty database, change its database_name too`
    const renamed = earlier.find(
      (one) =>
        givenIdOf(one) && givenIdOf(one) === givenIdOf(store) && !counterpartIn(bindings, one),
    )
    return renamed && !counterpartIn(before.bindings, store)
      ? `the ${text} lacks the data of the ${storeText(renamed)}, which had its database_id. That data stays, and returns with its database_name`
      : []
  })
  return [...new Set(warnings)]
}
