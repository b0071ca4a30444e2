/**
 * A bucket's rules of expiry. As in S3, a rule for noncurrent versions or delete markers is valid,
 * and finds none in a bucket without versioning.
 */
import { type LifecycleRule, RULES_MAX } from '../../../node/state/catalog/records.ts'
import { invalid, ObjectError } from '../../errors.ts'
import { DAY_MS } from '../../upkeep/expiry.ts'
import { checkedKey, defined, parseDateMs } from '../values.ts'
import { type Element, xmlDocument } from '../xml.ts'
import { tagsIn } from './attributes.ts'
import { configure, readBucket } from './buckets.ts'
import { type Operation, readXml } from './call.ts'

const ROOT = 'LifecycleConfiguration'
const ACTIONS = ['Expiration', 'AbortIncompleteMultipartUpload', 'NoncurrentVersionExpiration']
const FILTERS = ['Prefix', 'Tag', 'ObjectSizeGreaterThan', 'ObjectSizeLessThan']
const ID_CHARS_MAX = 255

export const putBucketLifecycle: Operation = async (call) => {
  const all = (await readXml(call, ROOT)).only('Rule').all('Rule', { min: 1, max: RULES_MAX })
  const ids = all.map((rule) => rule.text('ID') || call.store.host.randomId())
  const wrong = ids.find((id, at) => id.length > ID_CHARS_MAX || ids.indexOf(id) < at)
  if (wrong !== undefined)
    throw invalid("a rule's ID", `unique, with at most ${ID_CHARS_MAX} characters`, wrong)
  const rules = all.flatMap(ruleIn)
  return configure(call, {
    lifecycle: {
      rules,
      xml: xmlDocument(ROOT, {
        Rule: all.map((rule, at) => ({ ...rule.toFields(), ID: ids[at] })),
      }),
    },
  })
}

export const getBucketLifecycle: Operation = async (call) => {
  const xml = (await readBucket(call)).lifecycle?.xml
  if (!xml)
    throw new ObjectError(
      'NoSuchLifecycleConfiguration',
      'the bucket has no rules of expiry; PutBucketLifecycleConfiguration sets them',
    )
  return { body: xml }
}

/** Checks a rule, and returns it if it is enabled. */
function ruleIn(rule: Element): LifecycleRule[] {
  const status = rule.only('ID', 'Status', 'Prefix', 'Filter', ...ACTIONS).required('Status')
  if (status !== 'Enabled' && status !== 'Disabled')
    throw invalid('Status', 'Enabled or Disabled', status, 'MalformedXML')
  const [expiration, abort, noncurrent] = ACTIONS.map((name) => rule.child(name))
  if (!expiration && !abort && !noncurrent)
    throw invalid("a rule's action", `one of ${ACTIONS.join(', ')}`, undefined, 'InvalidRequest')
  expiration?.only('Days', 'Date', 'ExpiredObjectDeleteMarker').text('ExpiredObjectDeleteMarker')
  noncurrent?.only('NoncurrentDays', 'NewerNoncurrentVersions').integer('NoncurrentDays', 1)
  noncurrent?.integer('NewerNoncurrentVersions')
  const days = expiration?.integer('Days', 1)
  const date = expiration?.text('Date')
  const dateMs = parseDateMs('Date', date)
  if (
    dateMs !== undefined &&
    (dateMs % DAY_MS !== 0 || !/^\d{4}-\d\d-\d\d/.test(date ?? '') || days !== undefined)
  )
    throw invalid('Date', 'a midnight UTC in ISO 8601, in a rule without Days', date)
  const uploadDays = abort?.only('DaysAfterInitiation').integer('DaysAfterInitiation', 1)
  const filter = filterIn(rule)
  if (
    abort !== undefined &&
    (filter.tags.length > 0 || (filter.largerThan ?? filter.smallerThan) !== undefined)
  )
    throw new ObjectError(
      'InvalidRequest',
      'a rule for unfinished uploads may filter only by prefix, but has tags or sizes',
    )
  return status === 'Enabled' ? [{ ...filter, ...defined({ days, dateMs, uploadDays }) }] : []
}

/** A filter that is misread would delete too much, so every ambiguous form is refused. */
function filterIn(rule: Element): LifecycleRule {
  const outer = rule.child('Filter')
  if (outer !== undefined && rule.text('Prefix'))
    throw new ObjectError('MalformedXML', 'a rule may have a Prefix or a Filter, but has both')
  const filter =
    (outer?.child('And') === undefined ? outer : outer.only('And').child('And'))?.only(
      ...FILTERS,
    ) ?? rule
  return {
    prefix: checkedKey(filter.text('Prefix') ?? ''),
    tags: tagsIn(filter),
    ...defined({
      largerThan: filter.integer('ObjectSizeGreaterThan'),
      smallerThan: filter.integer('ObjectSizeLessThan'),
    }),
  }
}
