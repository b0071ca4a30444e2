/**
 * Bucket policies that let anybody read or list a bucket or prefix. They are another form of
 * `raft-p2p bucket public`.
 */
import { decodeJson } from '../../../base/json.ts'
import { isObject } from '../../../base/pure/shapes.ts'
import { type BucketSettings, POLICY_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import { invalid, ObjectError } from '../../errors.ts'
import { gather } from '../../store.ts'
import { payloadOf } from '../payload.ts'
import { configure, readBucket } from './buckets.ts'
import { NO_CONTENT, type Operation } from './call.ts'

const ARN = 'arn:aws:s3:::'
const ACTIONS = ['s3:GetObject', 's3:ListBucket', 's3:GetBucketLocation', 's3:GetObjectVersion']
const PATTERN = /[*?]|\$\{/

export const putBucketPolicy: Operation = async (call) => {
  await configure(
    call,
    parsePolicy(call.bucket, await gather(payloadOf(call, POLICY_BYTES_MAX).bytes)),
  )
  return NO_CONTENT
}

export const deleteBucketPolicy: Operation = (call) =>
  configure(call, { isPublic: false, publicPrefixes: [], listablePrefixes: [], policy: '' })

export const getBucketPolicy: Operation = async (call) => {
  const settings = await readBucket(call)
  const json = Buffer.from(settings.policy || policyOf(call.bucket, settings))
  return {
    headers: { 'content-type': 'application/json', 'content-length': json.length },
    body: [json],
  }
}

export function policyOf(
  bucket: string,
  { isPublic, publicPrefixes = [], listablePrefixes = [] }: BucketSettings,
): string {
  const allow = (action: string, path: string, Condition?: object): object => ({
    Effect: 'Allow',
    Principal: { AWS: ['*'] },
    Action: [action],
    Resource: [ARN + path],
    Condition,
  })
  const Statement = [
    ...(isPublic ? [''] : publicPrefixes).map((one) => allow('s3:GetObject', `${bucket}/${one}*`)),
    ...listablePrefixes.map((one) =>
      allow('s3:ListBucket', bucket, one ? { StringEquals: { 's3:prefix': [one] } } : undefined),
    ),
  ]
  if (Statement.length > 0) return JSON.stringify({ Version: '2012-10-17', Statement })
  throw new ObjectError('NoSuchBucketPolicy', 'the bucket has no policy; PutBucketPolicy sets one')
}

/** Ignoring a part of a policy could make too much public, so any unknown part is refused. */
export function parsePolicy(bucket: string, body: Buffer): BucketSettings {
  const policy = body.toString().replace(/^\ufeff/, '')
  const readable = new Set<string>()
  const listable = new Set<string>()
  const { Statement } = fieldsOf('the policy', decodeJson(Buffer.from(policy)), [
    'Version',
    'Id',
    'Statement',
  ])
  for (const given of [Statement].flat()) {
    const { Effect, Principal, Action, Resource, Condition } = fieldsOf('a statement', given, [
      'Sid',
      'Effect',
      'Principal',
      'Action',
      'Resource',
      'Condition',
    ])
    textsOf('Effect', Effect, ['Allow'])
    textsOf(
      'Principal',
      isObject(Principal) ? fieldsOf('Principal', Principal, ['AWS']).AWS : Principal,
      ['*'],
    )
    const actions = textsOf('Action', Action, ACTIONS).map((one) => one.toLowerCase())
    const listed = listedBy(Condition)
    if (listed !== null && actions.includes('s3:getobject'))
      throw invalid('the Condition of s3:GetObject', 'absent', 's3:prefix', 'NotImplemented')
    for (const resource of textsOf('Resource', Resource)) {
      const prefix = prefixOf(bucket, resource)
      if (prefix !== null && actions.includes('s3:getobject')) readable.add(prefix)
      if (prefix === null && actions.includes('s3:listbucket'))
        for (const one of listed ?? ['']) listable.add(one)
    }
  }
  return {
    isPublic: readable.delete(''),
    publicPrefixes: [...readable].sort(),
    listablePrefixes: [...listable],
    policy,
  }
}

/** Returns the key prefix that a resource names, or null if it names the bucket itself. */
function prefixOf(bucket: string, resource: string): string | null {
  if (resource === ARN + bucket) return null
  const start = `${ARN}${bucket}/`
  // `mc anonymous set download bucket/a/*` ends its resource with two stars.
  const prefix = resource.slice(start.length).replace(/\*\*?$/, '')
  if (resource.startsWith(start) && resource.endsWith('*') && !PATTERN.test(prefix)) return prefix
  throw invalid('Resource', `${ARN}${bucket} or ${start}PREFIX*`, resource, 'NotImplemented')
}

/**
 * Returns the prefixes that a condition allows to list, or null without a condition. Listing a
 * prefix shows everything below it, so StringEquals and StringLike allow the same.
 */
function listedBy(condition: unknown): string[] | null {
  const [first, second] = Object.entries(
    fieldsOf('Condition', condition ?? {}, ['StringEquals', 'StringLike']),
  )
  if (first === undefined) return null
  if (second !== undefined) throw invalid('the number of conditions', '1', 2, 'NotImplemented')
  return textsOf('s3:prefix', fieldsOf(first[0], first[1], ['s3:prefix'])['s3:prefix']).map(
    (text) => {
      const prefix = first[0] === 'StringLike' ? text.replace(/\*$/, '') : text
      if (first[0] === 'StringLike' && PATTERN.test(prefix))
        throw invalid('s3:prefix', 'PREFIX or PREFIX*', text, 'NotImplemented')
      return prefix
    },
  )
}

function fieldsOf(name: string, value: unknown, known: readonly string[]): Record<string, unknown> {
  if (!isObject(value))
    throw new ObjectError('MalformedPolicy', `${name} must be a JSON object, but is not`)
  const other = Object.keys(value).find((one) => !known.includes(one))
  if (other !== undefined)
    throw invalid(`a field of ${name}`, known.join(' or '), other, 'NotImplemented')
  return value
}

function textsOf(name: string, value: unknown, known?: readonly string[]): string[] {
  const texts = [value].flat()
  if (texts.length === 0 || !texts.every((one) => typeof one === 'string'))
    throw new ObjectError(
      'MalformedPolicy',
      `${name} must be a text or a list of texts, but is not`,
    )
  const other = texts.find((text) =>
    known?.every((one) => one.toLowerCase() !== text.toLowerCase()),
  )
  if (other !== undefined)
    throw invalid(
      `in a policy, which can only allow anonymous reads, ${name}`,
      `${known?.join(' or ')}`,
      other,
      'NotImplemented',
    )
  return texts
}
