/** A domain as `raft-p2p domain` and the nodes keep it in a note (protocol/notes.ts). */
import { X509Certificate } from 'node:crypto'
import { type Checked, integer, objectOf, oneOf, optional, text } from '../base/pure/shapes.ts'
import { NOTE_CHARS_MAX } from './notes.ts'

/** The name of a domain's note is this prefix and the host name. */
export const DOMAIN_NOTE = 'domain '
export const FAILURE_CHARS_MAX = 600

const pem = text(NOTE_CHARS_MAX)
const url = text(2048)

export const isDomain = objectOf({
  kind: oneOf(['app', 's3', 'bucket', 'volume']),
  /** The name of the app, bucket or volume. */
  to: text(255),
  /** Which of a volume's ports it leads to, if not to the first. */
  port: optional(integer(1, 65_535)),
  /**
   * The URL of the CA's ACME directory. It is absent if the operator has supplied the certificate.
   */
  acme: optional(url),
  /** The type of the ACME challenge. It is absent for the HTTP challenge. */
  challenge: optional(oneOf(['dns'])),
  email: optional(text(254)),
  /**
   * `epoch` is that of the cluster's secret when the key was made. `acme` names the CA that has
   * issued the certificate, and `renewAtMs` is a random time within the window in which that CA
   * suggests renewing it (RFC 9773).
   */
  certificate: optional(
    objectOf({
      cert: pem,
      key: pem,
      epoch: optional(integer(0)),
      acme: optional(url),
      renewAtMs: optional(integer(0)),
    }),
  ),
  account: optional(objectOf({ key: pem, epoch: integer(0) })),
  /** The order under way, which the next leader continues. `answer` is that of its challenge. */
  order: optional(objectOf({ url, key: pem, answer: text(512) })),
  /** `waitMs` is the pause that the CA has asked for. */
  failure: optional(
    objectOf({
      text: text(FAILURE_CHARS_MAX),
      atMs: integer(0),
      count: integer(1),
      waitMs: optional(integer(0)),
    }),
  ),
})
export type Domain = Checked<typeof isDomain>

export function withoutWildcard(name: string): string {
  return name.replace(/^\*\./, '')
}

export type Validity = Readonly<Record<'fromMs' | 'toMs', number>>

/** Reads the first certificate of a chain. Throws if there is none. */
export function validityOf(chain: string | Buffer): Validity {
  const { validFrom, validTo } = new X509Certificate(chain)
  return { fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) }
}
