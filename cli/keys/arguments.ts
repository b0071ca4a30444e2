/** Reads the arguments and flags of the commands for keys, on the command line. */

import { parseDurationMs } from '../../base/duration.ts'
import { advice, locally, onCluster } from '../../base/pure/advice.ts'
import { INPUT_BYTES_MAX, readTextStream } from '../../base/text/read.ts'
import { KEY_TTL_MS_MAX } from '../../protocol/protocol.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { wholeNumber } from '../output/words.ts'
import type { CasValues } from './keys.ts'

export async function transactionText({ io: { stdin } }: Invocation): Promise<string> {
  if (stdin.isTTY)
    throw new UsageError(
      advice`txn reads the transaction from stdin, which is a terminal; use: ${onCluster('txn')} < FILE`,
      advice`See: ${locally('txn --help')}`,
    )
  return readTextStream(stdin, 'the transaction', INPUT_BYTES_MAX.transaction)
}

export function comparisonOf(invocation: Invocation): CasValues {
  const [key = '', ...words] = invocation.args
  const revision = textFlag(invocation, 'revision')
  const isAbsent = switchFlag(invocation, 'absent')
  if (revision !== null && isAbsent) {
    throw new UsageError('--revision and --absent exclude each other')
  }
  const isByValue = revision === null && !isAbsent
  if (words.length !== (isByValue ? 2 : 1)) {
    const form = isByValue ? 'KEY EXPECTED NEW' : 'KEY NEW with --revision or --absent'
    throw new UsageError(`cas takes ${form}: quote a value that has several words`)
  }
  const value = words.at(-1) ?? ''
  if (isByValue) return { key, expected: words[0] ?? '', value }
  const expected = revision === null ? null : { revision: wholeNumber(revision, '--revision') }
  return { key, expected, value }
}

/** Parses the value of `--ttl` into milliseconds. */
export function ttlFrom(text: string | undefined): number {
  const ttlMs = parseDurationMs(text ?? '') ?? 0
  if (ttlMs >= 1 && ttlMs <= KEY_TTL_MS_MAX) return ttlMs
  throw new UsageError('--ttl takes a duration such as 30s, 12h or 365d, of 100 years at most')
}

export function leaseTtlFrom(text: string | undefined): number {
  const ttlMs = parseDurationMs(text ?? '')
  if (ttlMs === null) throw new UsageError('lease grant takes a duration such as 30s')
  return ttlMs
}

export function ttlOf(invocation: Invocation): number | undefined {
  const text = textFlag(invocation, 'ttl')
  return text === null ? undefined : ttlFrom(text)
}

export function numberOf(invocation: Invocation, flag: string): number | null {
  const text = textFlag(invocation, flag)
  return text === null ? null : wholeNumber(text, `--${flag}`)
}

export function consistencyOf(invocation: Invocation): { consistency: 'linearizable' | 'stale' } {
  return { consistency: switchFlag(invocation, 'stale') ? 'stale' : 'linearizable' }
}
