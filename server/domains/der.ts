/** The two pieces of ASN.1 that ACME needs and node:crypto lacks. */
import { createPublicKey, sign, X509Certificate } from 'node:crypto'

const INTEGER = 2
const BITS = 3
const OCTETS = 4
const OID = 6
const SEQUENCE = 0x30
const SET = 0x31
/** These tags have a meaning only within their structure. */
const KEY_IDENTIFIER = 0x80
const DNS_NAME = 0x82
const ATTRIBUTES = 0xa0
const EXTENSIONS = 0xa3
const EXTENSION_REQUEST = Buffer.from('2a864886f70d01090e', 'hex')
const SUBJECT_ALT_NAME = Buffer.from('551d11', 'hex')
const AUTHORITY_KEY = Buffer.from('551d23', 'hex')
const ECDSA_SHA256 = Buffer.from('2a8648ce3d040302', 'hex')

/** Returns a certificate signing request (RFC 2986) for one name and an ECDSA key. */
export function signingRequest(name: string, key: string): Buffer {
  const names = element(OCTETS, element(SEQUENCE, element(DNS_NAME, Buffer.from(name))))
  const extensions = element(SEQUENCE, element(SEQUENCE, element(OID, SUBJECT_ALT_NAME), names))
  const info = element(
    SEQUENCE,
    element(INTEGER, Buffer.of(0)),
    element(SEQUENCE),
    createPublicKey(key).export({ type: 'spki', format: 'der' }),
    element(
      ATTRIBUTES,
      element(SEQUENCE, element(OID, EXTENSION_REQUEST), element(SET, extensions)),
    ),
  )
  const signature = element(BITS, Buffer.of(0), sign('sha256', info, key))
  return element(SEQUENCE, info, element(SEQUENCE, element(OID, ECDSA_SHA256)), signature)
}

/** Returns the id of RFC 9773, 4.1, or null if the certificate does not name its issuer's key. */
export function certificateId(chain: string): string | null {
  const [signed] = contentsOf(contentsOf(new X509Certificate(chain).raw, SEQUENCE)[0], SEQUENCE)
  const [serial] = contentsOf(signed, INTEGER)
  const [extensions] = contentsOf(contentsOf(signed, EXTENSIONS)[0], SEQUENCE)
  const extension = contentsOf(extensions, SEQUENCE).find((one) =>
    contentsOf(one, OID)[0]?.equals(AUTHORITY_KEY),
  )
  const [issuer] = contentsOf(contentsOf(extension, OCTETS)[0], SEQUENCE)
  const [key] = contentsOf(issuer, KEY_IDENTIFIER)
  return key && serial ? `${key.toString('base64url')}.${serial.toString('base64url')}` : null
}

function element(tag: number, ...parts: Buffer[]): Buffer {
  const size = parts.reduce((sum, { length }) => sum + length, 0)
  const length = size < 128 ? [size] : size < 256 ? [0x81, size] : [0x82, size >> 8, size & 255]
  return Buffer.concat([Buffer.of(tag, ...length), ...parts])
}

/** Returns the contents of those consecutive elements in `bytes` that have this tag. */
function contentsOf(bytes: Buffer | undefined, tag: number): Buffer[] {
  const found: Buffer[] = []
  for (let at = 0; bytes !== undefined && at < bytes.length;) {
    const first = bytes.readUInt8(at + 1)
    const more = Math.max(0, first - 128)
    const start = at + 2 + more
    const end = start + (more === 0 ? first : bytes.readUIntBE(at + 2, more))
    if (bytes[at] === tag) found.push(bytes.subarray(start, end))
    at = end
  }
  return found
}
