/**
 * What functions share. A queue has one consumer. A *store*, which is a D1 database or an R2
 * bucket, is kept by one owning function, its *keeper*, through which the others reach it.
 */

import { CommandError, UsageError } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import type { Access } from '../../hosting/access.ts'
import type { Bindings, FunctionRecord } from '../store/record.ts'
import { functionNames, recordAt } from '../store/versions.ts'
import {
  keptStores,
  type SharedStore,
  type Store,
  sharedStores,
  storeText,
  type WorkerdBinding,
} from '../store/workerd-bindings.ts'

export type Version = Pick<FunctionRecord, 'name' | 'bindings'>

/**
 * Returns the other deployed functions, without the copies that `undo` has made and that have not
 * been started.
 */
export async function othersOf(access: Access, name: string): Promise<FunctionRecord[]> {
  const names = (await functionNames(access)).filter((one) => one !== name)
  const records = await Promise.all(names.map((one) => recordAt(access, one)))
  return records.flatMap((one) => (one === null || one.stopped?.is === 'copy' ? [] : one))
}

/** Returns the bindings through which these functions use the stores that `keeper` owns. */
export function usesOf(
  keeper: string,
  others: readonly Version[],
): (SharedStore & { readonly user: string })[] {
  return others.flatMap(({ name: user, bindings }) =>
    sharedStores(bindings.workerd).flatMap((one) =>
      one.keeper === keeper ? { ...one, user } : [],
    ),
  )
}

/**
 * Returns a warning if the store's owning app is not deployed, and otherwise null. An undo may
 * bring a function back without that app.
 */
export function missingKeeperNote(
  { kept, keeper }: SharedStore,
  others: readonly Version[],
): Text | null {
  if (others.some(({ name }) => name === keeper)) return null
  return advice`Calls to the ${storeText(kept)} fail, because its keeper is removed. Deploy ${keeper} again, or see how to get it back: ${onCluster(`undo app ${keeper} --dry-run`)}`
}

/** Throws UsageError if a queue would get a second consumer. */
export function checkConsumers({ bindings }: Version, others: readonly Version[]): void {
  for (const other of others) {
    const taken = other.bindings.workerd?.consumers.find(({ queue }) =>
      bindings.workerd?.consumers.some((one) => one.queue === queue),
    )
    if (taken === undefined) continue
    throw new UsageError(
      `a queue has one consumer, but the function ${other.name} already consumes ${taken.queue}`,
    )
  }
}

/** Throws if the next version would take a database or a bucket from another function. */
export function checkStillKept(present: Version, next: Bindings, others: readonly Version[]): void {
  const [before, after] = [present.bindings, next].map(({ workerd }) =>
    keptStores(workerd).map(storeText),
  )
  const lost = usesOf(present.name, others).find(
    ({ kept }) => before?.includes(storeText(kept)) && !after?.includes(storeText(kept)),
  )
  if (lost === undefined) return
  throw new CommandError(
    'not-empty',
    `${present.name} must stay deployed with the ${storeText(lost.kept)}, because ${lost.user} uses it. Nothing was changed`,
    `Take the binding out of ${lost.user} first, or deploy any code as ${present.name} that still has it`,
  )
}

/** Returns the bindings, with `replace` applied to each workerd binding. */
export function withEnv(
  bindings: Bindings,
  replace: (binding: WorkerdBinding, name: string) => WorkerdBinding,
): Bindings {
  const { workerd } = bindings
  if (workerd === undefined) return bindings
  const entries = Object.entries(workerd.env).map(([name, one]) => [name, replace(one, name)])
  return { ...bindings, workerd: { ...workerd, env: Object.fromEntries(entries) } }
}

/** Returns the binding by which a version reaches the same database or bucket, if it has one. */
export function counterpartIn(
  { workerd }: Bindings,
  binding: WorkerdBinding,
): Store | SharedStore | undefined {
  const store = binding.type === 'shared' ? binding.declared : binding
  if (store.type !== 'd1' && store.type !== 'r2') return undefined
  return (
    keptStores(workerd).find((one) => storeText(one) === storeText(store)) ??
    sharedStores(workerd).find(({ declared }) => storeText(declared) === storeText(store))
  )
}
