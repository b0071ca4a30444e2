/** Makes upload forms and links with Signature Version 2, by the S3 documentation. */
import { createHmac } from 'node:crypto'

type Keys = Readonly<Record<'accessKeyId' | 'secretAccessKey', string>>

export const BOUNDARY = 'b0undary-of-the-test'
export const FORM_TYPE = `multipart/form-data; boundary=${BOUNDARY}`

const sign = ({ secretAccessKey }: Keys, text: string): string =>
  createHmac('sha1', secretAccessKey).update(text).digest('base64')

export function policyFields(
  keys: Keys,
  conditions: readonly unknown[],
  expiration = '2100-01-01T00:00:00Z',
) {
  const policy = Buffer.from(JSON.stringify({ expiration, conditions })).toString('base64')
  return { AWSAccessKeyId: keys.accessKeyId, policy, signature: sign(keys, policy) }
}

export function formOf(fields: Readonly<Record<string, string | Buffer>>): Buffer {
  const parts = Object.entries(fields).flatMap(([name, value]) => [
    `--${BOUNDARY}\r\nContent-Disposition: form-data; name="${name}"${name === 'file' ? '; filename="é $&.txt"' : ''}\r\n\r\n`,
    value,
    '\r\n',
  ])
  return Buffer.concat([...parts, `--${BOUNDARY}--\r\n`].map((one) => Buffer.from(one)))
}

/** Returns the request that uploads to `/BUCKET/KEY`. */
export function postOf(keys: Keys, path: string, file: Buffer) {
  const [, bucket, ...rest] = path.split('/')
  const key = rest.join('/')
  const body = formOf({ key, ...policyFields(keys, [{ bucket }, { key }]), file })
  return { method: 'POST', path: `/${bucket}`, headers: { 'content-type': FORM_TYPE }, body }
}

/** All parameters of `path` are signed, so they must be in alphabetical order. */
export function linkOf(keys: Keys, method: string, path: string, Expires = '4102444800'): string {
  const Signature = sign(keys, `${method}\n\n\n${Expires}\n${path}`)
  return `${path}${path.includes('?') ? '&' : '?'}${new URLSearchParams({ AWSAccessKeyId: keys.accessKeyId, Expires, Signature })}`
}
