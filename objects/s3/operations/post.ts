/**
 * PostObject: an upload from an HTML form, with the rights of the user who has signed its policy.
 */
import { invalid } from '../../errors.ts'
import { readForm } from '../form.ts'
import { checkPolicy } from '../form-policy.ts'
import { payloadOf } from '../payload.ts'
import { type Answer, headerValueOf, STORED_HEADERS, urlOf } from '../request.ts'
import { checkedKey } from '../values.ts'
import { Element, xmlDocument } from '../xml.ts'
import { attributesIn, conditionIn, refuseUnsupported, tagsIn } from './attributes.ts'
import type { S3Call } from './call.ts'
import { storedAnswer } from './put.ts'

/** These fields mean what the headers of a PUT do. */
const AS_HEADERS =
  /^(acl$|content-md5$|if-(none-)?match$|x-amz-(?!content-sha256|decoded-content-length|trailer))/

export async function postObject(call: S3Call): Promise<Answer> {
  const { store, bucket } = call
  const form = await readForm(call.headers.get('content-type'), call.body)
  const caller = await call.signerOf(form.fields)
  const key = checkedKey(form.fields.get('key') ?? '').replace(/\$\{filename\}/g, () =>
    form.fileName.slice(0, 1025),
  )
  if (checkedKey(key) === '')
    throw invalid('the field key', 'a key, given before the file', form.fields.get('key'))
  const fields = new Map([...form.fields, ['key', key], ['bucket', bucket]])
  const { min, max } = checkPolicy(fields, store.host.wallClockMs())
  const headers = new Map(
    [...fields]
      .filter(([name]) => STORED_HEADERS.includes(name) || AS_HEADERS.test(name))
      .map(([name, value]) => [name === 'acl' ? 'x-amz-acl' : name, headerValueOf(name, value)]),
  )
  refuseUnsupported(headers)
  const tagging = fields.get('tagging')
  const tags =
    tagging &&
    tagsIn(
      Element.parse(Buffer.from(tagging), 'Tagging').only('TagSet').child('TagSet')?.only('Tag'),
    )
  const payload = payloadOf({ headers, body: form.file, verifier: null }, max)
  async function* bytes(): AsyncGenerator<Uint8Array> {
    yield* payload.bytes
    const { size } = payload.digest()
    if (size < min)
      throw invalid('the size of the file', `at least ${min} bytes`, size, 'EntityTooSmall')
  }
  const request = {
    bucket,
    key,
    attributes: { ...attributesIn(headers), ...(tags && { tags }) },
    condition: conditionIn(headers),
  }
  const stored = storedAnswer(
    await store.put(caller, request, { ...payload, bytes: bytes() }),
  ).headers
  const etag = `${stored?.etag}`
  const location = urlOf(call, key)
  const redirect = fields.get('success_action_redirect') ?? fields.get('redirect') ?? ''
  if (/^https?:/i.test(redirect) && URL.canParse(redirect)) {
    const url = new URL(redirect)
    url.search += `${url.search && '&'}${new URLSearchParams({ bucket, key, etag })}`
    return { status: 303, headers: { ...stored, location: url.href, 'content-length': 0 } }
  }
  const status = [200, 201].find((one) => `${one}` === fields.get('success_action_status')) ?? 204
  const body =
    status === 201
      ? xmlDocument('PostResponse', { Location: location, Bucket: bucket, Key: key, ETag: etag })
      : undefined
  return { status, headers: { ...stored, location }, body }
}
