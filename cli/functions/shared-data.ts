/**
 * On Cloudflare, Workers share queues, databases and buckets by name. Here each belongs to one
 * function, so `deploy` points out names that two use.
 */
import type { Access } from '../../functions/host/access.ts'
import type { Bindings, FunctionRecord } from '../../functions/store/record.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { isStateful } from '../../functions/store/workerd-bindings.ts'
import { UsageError } from '../command.ts'

/** Returns notes for the user. Throws UsageError if a queue would get a second consumer. */
export async function checkSharedData(
  access: Access,
  { name, bindings }: Pick<FunctionRecord, 'name' | 'bindings'>,
): Promise<string[]> {
  const notes: string[] = []
  for (const otherName of isStateful(bindings.workerd) ? await functionNames(access) : []) {
    const other = otherName === name ? null : await recordAt(access, otherName)
    if (other === null || other.stopped?.is === 'copy') continue
    const inBoth = (namesOf: (one: Bindings) => string[]): string[] =>
      namesOf(bindings).filter((one) => namesOf(other.bindings).includes(one))
    const [queue] = inBoth(({ workerd }) => workerd?.consumers.map((one) => one.queue) ?? [])
    if (queue !== undefined)
      throw new UsageError(
        `a queue has one consumer, but the function ${otherName} already consumes ${queue}`,
      )
    for (const store of inBoth(storesOf)) {
      notes.push(
        `The ${store} is not shared with the function ${otherName}: each has its own. Share data through a service binding.`,
      )
    }
  }
  return notes
}

function storesOf({ workerd }: Bindings): string[] {
  return Object.values(workerd?.env ?? {}).flatMap((one) => {
    if (one.type === 'd1') return `D1 database ${one.database}`
    return one.type === 'r2' ? `R2 bucket ${one.bucket}` : []
  })
}
