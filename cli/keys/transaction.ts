/** The command txn: changes several keys together or not at all. */

import { EXIT, UsageError } from '../../base/command-error.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { parseJsonText } from '../../base/text/json-text.ts'
import type { RangeLike } from '../../client/client.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { outcomeJson, parseTransaction } from '../../protocol/kv/kv-json.ts'
import type { ShellClient, View } from '../output/types.ts'
import { afterPoint, jsonLine, linesOf } from './keys.ts'

/** `text` is JSON, in the format that `raft-p2p txn --help` shows. */
export async function txn(client: ShellClient, text: string, view: View): Promise<number> {
  const transaction = transactionIn(text)
  const ranges = [...(transaction.do ?? []), ...(transaction.else ?? [])].flatMap(
    ([name, range]) => (name === 'deleteRange' ? [range] : []),
  )
  const run = () => client.txn(transaction, { signal: view.signal })
  const isWider = ranges.length > 1 || ranges.some((one) => !('prefix' in one))
  const outcome = await (ranges.length === 0
    ? run()
    : afterPoint(client, { key: commonPrefixOf(ranges), isWider }, view, run))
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

function commonPrefixOf(ranges: readonly RangeLike[]): Uint8Array {
  const ends = ranges.flatMap((one) => ('prefix' in one ? [one.prefix] : [one.from, one.to]))
  const [first = Buffer.alloc(0), ...others] = ends.map((end) => Buffer.from(end ?? ''))
  const length = first.findIndex((byte, at) => others.some((one) => one[at] !== byte))
  return length < 0 ? first : first.subarray(0, length)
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
