/**
 * Reads what a request stores with an object or bucket: headers, metadata, tags and the canned ACL.
 * It refuses the headers of missing features.
 */
import type { Condition } from '../../../node/state/catalog/conditions.ts'
import { type Attributes, type Pair, TAGS_MAX } from '../../../node/state/catalog/records.ts'
import { invalid, ObjectError } from '../../errors.ts'
import type { Answer, RequestHead } from '../request.ts'
import { STORED_HEADERS, xmlAnswer } from '../request.ts'
import { defined, OWNER, OWNER_IDS, parseEtags, parseQuery } from '../values.ts'
import type { Element } from '../xml.ts'

type Headers = RequestHead['headers']

const METADATA_BYTES_MAX = 8 * 1024
const TAG_NAME_CHARS_MAX = 128
const TAG_VALUE_CHARS_MAX = 256

const UNSUPPORTED =
  /^x-amz-((copy-source-)?server-side-encryption|grant-|(bucket-)?object-lock-|website-|write-offset-|rename-|mfa$|acl$|storage-class$|object-ownership$|if-match-initiated-time$|(source-)?expected-bucket-owner$)/
/**
 * A header that matches UNSUPPORTED is still accepted with one of these values, which ask only for
 * what the store does.
 */
const SUPPORTED_VALUES: Readonly<Record<string, readonly string[]>> = {
  'x-amz-acl': ['private', 'public-read', 'bucket-owner-read', 'bucket-owner-full-control'],
  // `reduced_redundancy` permits fewer copies but does not demand them, so it can be accepted.
  'x-amz-storage-class': ['standard', 'reduced_redundancy'],
  'x-amz-bucket-object-lock-enabled': ['false'],
  'x-amz-expected-bucket-owner': ['raft-p2p'],
}

export function refuseUnsupported(headers: Headers): void {
  for (const [name, value] of headers) {
    const supported = SUPPORTED_VALUES[name]
    if (!UNSUPPORTED.test(name) || value === '' || supported?.includes(value.toLowerCase()))
      continue
    if (name.startsWith('x-amz-grant-')) {
      if (value.split(',').every(isOwner)) continue
      throw invalid(name, `id=${OWNER.ID}, the owner`, value, 'NotImplemented')
    }
    if (supported !== undefined)
      throw invalid(name, supported.join(' or '), value, 'NotImplemented')
    throw new ObjectError(
      'NotImplemented',
      `the header ${name} asks for a feature that this store does not have; leave it out`,
    )
  }
}

function isOwner(grantee: string): boolean {
  return OWNER_IDS.includes(/^id *= *"?([^" ]+)"?$/i.exec(grantee.trim())?.[1] ?? '')
}

export function isPublicRead(headers: Headers): boolean {
  return headers.get('x-amz-acl')?.toLowerCase() === 'public-read'
}

export function attributesIn(headers: Headers): Attributes {
  const stored = [...headers]
    .filter(([name]) => STORED_HEADERS.includes(name) || name.startsWith('x-amz-meta-'))
    .flatMap(([name, value]): Pair[] => {
      if (name !== 'content-encoding') return [[name, value]]
      // `aws-chunked` describes the request, not the object.
      const codings = value
        .split(',')
        .filter((one) => one.trim() !== 'aws-chunked')
        .join(',')
        .trim()
      return codings === '' ? [] : [[name, codings]]
    })
  const bytes = stored.flat().join('').length
  if (bytes > METADATA_BYTES_MAX)
    throw invalid(
      "the size of an object's headers and metadata",
      `at most ${METADATA_BYTES_MAX} bytes`,
      bytes,
      'MetadataTooLarge',
    )
  const tagging = headers.get('x-amz-tagging')
  return {
    headers: stored,
    ...(tagging && { tags: checkedTags(parseQuery(tagging), TAGS_MAX) }),
    ...(isPublicRead(headers) && { isPublic: true }),
  }
}

export function conditionIn(headers: Headers): Condition {
  if (headers.has('if-unmodified-since') && !headers.has('if-match'))
    throw new ObjectError(
      'NotImplemented',
      'a write cannot depend on If-Unmodified-Since; use If-Match',
    )
  return defined({
    match: parseEtags(headers.get('if-match')),
    noneMatch: parseEtags(headers.get('if-none-match')),
  })
}

/** Returns the tags that are children of this element. */
export function tagsIn(parent: Element | undefined, countMax = TAGS_MAX): Pair[] {
  return checkedTags(
    parent
      ?.all('Tag')
      .map((tag) => [tag.only('Key', 'Value').required('Key'), tag.text('Value') ?? '']) ?? [],
    countMax,
  )
}

export function tagsAnswer(tags: readonly Pair[] = []): Answer {
  return xmlAnswer('Tagging', { TagSet: { Tag: tags.map(([Key, Value]) => ({ Key, Value })) } })
}

function checkedTags(tags: Pair[], countMax: number): Pair[] {
  if (tags.length > countMax)
    throw invalid('the number of tags', `at most ${countMax}`, tags.length, 'InvalidTag')
  for (const [at, [name, value]] of tags.entries()) {
    if (
      name === '' ||
      name.length > TAG_NAME_CHARS_MAX ||
      tags.findIndex(([other]) => other === name) < at
    )
      throw invalid(
        "a tag's key",
        `unique, with 1 to ${TAG_NAME_CHARS_MAX} characters`,
        name,
        'InvalidTag',
      )
    if (value.length > TAG_VALUE_CHARS_MAX)
      throw invalid(
        "the length of a tag's value",
        `at most ${TAG_VALUE_CHARS_MAX}`,
        value.length,
        'InvalidTag',
      )
  }
  return tags.sort(([a], [b]) => (a < b ? -1 : 1))
}
