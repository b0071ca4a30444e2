/** The command txn: changes several keys together or not at all. */

import { EXIT, UsageError } from '../../base/command-error.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { parseJsonText } from '../../base/text/json-text.ts'
import type { Step } from '../../client/client.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { outcomeJson, parseTransaction } from '../../protocol/kv/kv-json.ts'
import type { ShellClient, View } from '../output/types.ts'
import { jsonLine, linesOf, pointBeforeKeys } from './keys.ts'

/** `text` is JSON, in the format that `raft-p2p txn --help` shows. */
export async function txn(client: ShellClient, text: string, view: View): Promise<number> {
  const transaction = transactionIn(text)
  const key = deletedPrefixOf([...(transaction.do ?? []), ...(transaction.else ?? [])])
  if (key !== null) await pointBeforeKeys(client, { key }, view)
  const outcome = await client.txn(transaction, { signal: view.signal })
  const { succeeded, revision, results } = outcome
  if (view.json) await view.print(jsonLine(outcomeJson(outcome)))
  else {
    const what = succeeded ? 'OK' : 'A comparison failed'
    await view.print(`${what}  (revision ${revision})\n`)
    const items = results.flatMap((result) => {
      if (result === null || !('items' in result || 'key' in result)) return []
      return 'items' in result ? result.items : [result]
    })
    await view.print(linesOf(items, view))
  }
  return succeeded ? EXIT.ok : EXIT.absent
}

/** Returns the longest prefix that covers all deleted ranges, or null if there is none of those. */
function deletedPrefixOf(steps: readonly Step[]): Uint8Array | null {
  const ends = steps.flatMap(([name, range]) => {
    if (name !== 'deleteRange') return []
    return 'prefix' in range ? [range.prefix] : [range.from, range.to ?? '']
  })
  const [first, ...others] = ends.map((end = '') => Buffer.from(end))
  const length = first?.findIndex((byte, at) => others.some((one) => one[at] !== byte)) ?? -1
  return length < 0 ? (first ?? null) : (first as Buffer).subarray(0, length)
}

function transactionIn(text: string): ReturnType<typeof parseTransaction> {
  try {
    return parseTransaction(parseJsonText(text, 'the transaction'))
  } catch (error) {
    if (error instanceof MalformedError || error instanceof UsageError)
      throw new UsageError(error.message, HINT)
    throw error
  }
}

const HINT = advice`See its form with: ${locally('txn --help')}`
