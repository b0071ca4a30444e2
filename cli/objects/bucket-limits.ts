/** `bucket set`: the quotas of a bucket, and the zones that its uploads wait for. */
import { parseBytes, parseWholeNumber } from '../../base/text/numbers.ts'
import { limitsText } from '../../diagnosis/objects.ts'
import { type Run, report, textFlag, UsageError } from '../command.ts'
import { bucketOf } from './paths.ts'
import { ask, withFiles } from './requests.ts'

const FLAGS = [
  ['quotaBytes', 'max-size', 'a size such as 50GB, or none', parseBytes],
  ['quotaObjects', 'max-objects', 'a whole number, or none', parseWholeNumber],
  ['zonesMin', 'zones', '1 or 2', (text: string) => (/^[12]$/.test(text) ? Number(text) : null)],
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
      'bucket set needs --max-size, --max-objects or --zones, but none was given',
    )
  const limits = await withFiles(invocation, 'admin', (client) =>
    ask(client, 'limitBucket', { bucket, ...Object.fromEntries(given) }),
  )
  return report(invocation, { bucket, ...limits }, [
    `The limits of ${bucket} are now: ${limitsText(limits)}.`,
  ])
}
