/** A bucket's CORS rules, and the headers that they give to browsers. */

import { type CorsRule, RULES_MAX } from '../../../node/state/catalog/records.ts'
import { CORS_PATTERN } from '../../../protocol/object-names.ts'
import { invalid, ObjectError } from '../../errors.ts'
import type { ObjectStore } from '../../store.ts'
import { type Answer, type AnswerHeaders, type RequestHead, xmlAnswer } from '../request.ts'
import { defined } from '../values.ts'
import type { Element } from '../xml.ts'
import { configure, readBucket } from './buckets.ts'
import { type Operation, readXml } from './call.ts'

/**
 * Each requested header is compared with each pattern of the rules. To bound that work, a preflight
 * with more headers than this matches no rule.
 */
const WANTED_HEADERS_MAX = 200

export const putBucketCors: Operation = async (call) => {
  const root = (await readXml(call, 'CORSConfiguration')).only('CORSRule')
  return configure(call, { cors: root.all('CORSRule', { min: 1, max: RULES_MAX }).map(ruleIn) })
}

function ruleIn(rule: Element): CorsRule {
  rule.only(
    'ID',
    'AllowedOrigin',
    'AllowedMethod',
    'AllowedHeader',
    'ExposeHeader',
    'MaxAgeSeconds',
  )
  const list = (
    name: string,
    min: number,
    form = CORS_PATTERN,
    required = 'ASCII without spaces, with at most one *',
  ): string[] => {
    const texts = rule.texts(name, { min }).map((one) => one.trim())
    const wrong = texts.find((one) => !form.test(one))
    if (wrong !== undefined) throw invalid(name, required, wrong, 'InvalidRequest')
    return texts
  }
  return {
    origins: list('AllowedOrigin', 1),
    methods: list(
      'AllowedMethod',
      1,
      /^(GET|PUT|HEAD|POST|DELETE)$/,
      'GET, PUT, HEAD, POST or DELETE',
    ),
    headers: list('AllowedHeader', 0),
    exposed: list('ExposeHeader', 0),
    ...defined({ id: rule.text('ID'), maxAgeSeconds: rule.integer('MaxAgeSeconds') }),
  }
}

export const getBucketCors: Operation = async (call) => {
  const { cors = [] } = await readBucket(call)
  if (cors.length === 0)
    throw new ObjectError(
      'NoSuchCORSConfiguration',
      'the bucket has no CORS rules; PutBucketCors sets them',
    )
  return xmlAnswer('CORSConfiguration', {
    CORSRule: cors.map((rule) => ({
      ID: rule.id,
      AllowedOrigin: rule.origins,
      AllowedMethod: rule.methods,
      AllowedHeader: rule.headers,
      ExposeHeader: rule.exposed,
      MaxAgeSeconds: rule.maxAgeSeconds,
    })),
  })
}

/** Returns the headers for a request with an Origin, or null if no rule allows it. */
export async function corsHeaders(
  store: ObjectStore,
  { bucket, method, headers }: RequestHead,
): Promise<AnswerHeaders | null> {
  const origin = headers.get('origin') ?? ''
  const wantedMethod = headers.get('access-control-request-method') ?? method
  const wantedHeaders = [
    ...new Set(
      headers
        .get('access-control-request-headers')
        ?.toLowerCase()
        .match(/[^\s,]+/g),
    ),
  ]
  if (wantedHeaders.length > WANTED_HEADERS_MAX) return null
  await store.catchUp()
  const rule = (await store.host.read((catalog) => catalog.bucket(bucket)?.cors))?.find(
    (one) =>
      one.methods.includes(wantedMethod) &&
      matcherOf(one.origins)(origin.toLowerCase()) &&
      wantedHeaders.every(matcherOf(one.headers)),
  )
  if (rule === undefined) return null
  const isOpen = rule.origins.includes('*')
  return {
    'access-control-allow-origin': isOpen ? '*' : origin,
    'access-control-allow-credentials': isOpen ? undefined : 'true',
    'access-control-allow-methods': wantedMethod,
    'access-control-allow-headers': wantedHeaders.join(', ') || undefined,
    'access-control-expose-headers': rule.exposed.join(', ') || undefined,
    'access-control-max-age': rule.maxAgeSeconds,
  }
}

/** Answers OPTIONS, which browsers send without credentials. */
export function preflight({ headers }: RequestHead, isAllowed: boolean): Answer {
  if (!headers.has('origin') || !headers.has('access-control-request-method'))
    throw new ObjectError(
      'InvalidRequest',
      'OPTIONS needs the headers Origin and Access-Control-Request-Method, but lacks one',
    )
  if (!isAllowed)
    throw new ObjectError(
      'AccessForbidden',
      "the bucket's CORS rules do not allow this origin, method or header; `raft-p2p bucket cors` or PutBucketCors sets them",
    )
  return {}
}

function matcherOf(patterns: readonly string[]): (text: string) => boolean {
  const halves = patterns.map((pattern) => pattern.toLowerCase().split('*'))
  return (text) =>
    halves.some(([start = '', end]) =>
      end === undefined
        ? text === start
        : text.length >= start.length + end.length && text.startsWith(start) && text.endsWith(end),
    )
}
