/** Checks the fields of a form against the policy that an app has signed. */
import { decodeJson } from '../../base/json.ts'
import { isObject } from '../../base/pure/shapes.ts'
import { invalid, ObjectError } from '../errors.ts'
import { PUT_BYTES_MAX } from './payload.ts'

/**
 * The policy needs no condition for these fields: they are the signature, or can only make the
 * upload fail.
 */
const FREE_FIELDS =
  /^(policy|signature|awsaccesskeyid|x-amz-(signature|algorithm|credential|date|checksum-.*)|x-ignore-.*)$/
const CONDITIONS_MAX = 200

/** `fields` includes the bucket. Returns the sizes that the file may have. */
export function checkPolicy(
  fields: ReadonlyMap<string, string>,
  nowMs: number,
): { min: number; max: number } {
  const sizes = { min: 0, max: PUT_BYTES_MAX }
  const named = new Set<string>()
  for (const condition of conditionsIn(fields.get('policy') ?? '', nowMs)) {
    const [operator = '', first = '', second = ''] = condition
    const kind = operator.toLowerCase()
    if (kind === 'content-length-range' && /^\d+ \d+$/.test(`${first} ${second}`)) {
      sizes.min = Math.max(sizes.min, Number(first))
      sizes.max = Math.min(sizes.max, Number(second))
      continue
    }
    if ((kind !== 'eq' && kind !== 'starts-with') || !first.startsWith('$'))
      throw malformed(condition)
    const name = first.slice(1).toLowerCase()
    const value = fields.get(name) ?? ''
    // A browser takes the last type of a list, so each must match.
    const values =
      name === 'content-type' && !second.includes(',')
        ? value.split(',').map((one) => one.trim())
        : [value]
    if (kind === 'eq' ? value !== second : !values.every((one) => one.startsWith(second)))
      throw invalid(
        `by the policy, the field ${name}`,
        `${kind === 'eq' ? '' : 'a text that begins with '}${JSON.stringify(second)}`,
        fields.get(name),
        'AccessDenied',
      )
    named.add(name)
  }
  const other = [...fields.keys()].find((name) => !named.has(name) && !FREE_FIELDS.test(name))
  if (other !== undefined)
    throw new ObjectError(
      'AccessDenied',
      `the policy must have a condition for each field, but has none for ${other}`,
    )
  return sizes
}

function conditionsIn(base64: string, nowMs: number): string[][] {
  // S3 allows the escape \$, which JSON lacks.
  const json = Buffer.from(base64, 'base64')
    .toString()
    .replace(/\\./g, (pair) => (pair === '\\$' ? '$' : pair))
  const policy = decodeJson(Buffer.from(json))
  const { expiration, conditions } = isObject(policy) ? policy : ({} as Record<string, unknown>)
  const isTime =
    typeof expiration === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(expiration)
  if (
    !isTime ||
    Number.isNaN(Date.parse(expiration)) ||
    !Array.isArray(conditions) ||
    conditions.length > CONDITIONS_MAX
  )
    throw invalid(
      'the policy',
      `JSON in base64, with an "expiration" such as 2027-01-31T12:00:00Z and at most ${CONDITIONS_MAX} "conditions"`,
      json,
      'InvalidPolicyDocument',
    )
  if (Date.parse(expiration) <= nowMs)
    throw new ObjectError('AccessDenied', `the form expired at ${expiration}; ask for a new one`)
  return conditions.flatMap((given: unknown) => {
    const all = Array.isArray(given)
      ? [given]
      : Object.entries(isObject(given) ? given : {}).map(([name, value]) => [
          'eq',
          `$${name}`,
          value,
        ])
    const texts = all.map((one) => one.map((item) => (typeof item === 'object' ? null : `${item}`)))
    if (texts.length === 0 || texts.some((one) => one.length !== 3 || one.includes(null)))
      throw malformed(texts)
    return texts as string[][]
  })
}

function malformed(condition: unknown): ObjectError {
  return invalid(
    'a condition',
    '{"NAME": VALUE}, ["eq" or "starts-with", "$NAME", VALUE] or ["content-length-range", MIN, MAX]',
    condition,
    'InvalidPolicyDocument',
  )
}
