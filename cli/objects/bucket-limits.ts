/**
 * `bucket set`: the quotas of a bucket, the zones that its uploads wait for, and its stale reads.
 */

import { parseBytes, parseWholeNumber } from '../../base/text/numbers.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { limitsText } from '../../diagnosis/objects.ts'
import { type Run, report, textFlag, UsageError } from '../command.ts'
import { bucketOf } from './paths.ts'
import { withFiles } from './requests.ts'

const SWITCH = new Map([
  ['on', true],
  ['off', false],
])
const FLAGS = [
  ['quotaBytes', 'max-size', 'a size such as 50GB, or none', parseBytes],
  ['quotaObjects', 'max-objects', 'a whole number, or none', parseWholeNumber],
  ['zonesMin', 'zones', '1 or 2', (text: string) => (/^[12]$/.test(text) ? Number(text) : null)],
  [
    'staleReads',
    'stale-reads',
    'on or off',
    (text: string) => SWITCH.get(text.toLowerCase()) ?? null,
  ],
] as const

export const set: Run = async (invocation) => {
  const bucket = bucketOf(invocation.args[0])
  const given = FLAGS.flatMap(([name, flag, wanted, parse]) => {
    const text = textFlag(invocation, flag)?.trim()
    if (text === undefined) return []
    const value = parse(text)
    if (value === null && text.toLowerCase() !== 'none')
      throw new UsageError(`--${flag} takes ${wanted}, not ${JSON.stringify(text)}`)
    return [[name, value] as const]
  })
  if (given.length === 0)
    throw new UsageError(
      'bucket set needs --max-size, --max-objects, --zones or --stale-reads, but none was given',
    )
  const limits = await withFiles(invocation, 'admin', (client) =>
    callAdmin(client, 'buckets.set', { bucket, ...Object.fromEntries(given) }),
  )
  return report(invocation, { bucket, ...limits }, [
    `The limits of ${bucket} are now: ${limitsText(limits)}.`,
  ])
}
