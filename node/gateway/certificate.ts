/**
 * The node's TLS certificate. It is read at the start, and again whenever its files have changed,
 * so that a renewed one needs no restart. It must never replace a working pair of certificate and
 * key by a broken one, as it may see when a renewal has written only one of the two files.
 */

import { X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { decodeSource, encodingOf } from '../../base/text/decode.ts'
import { withLineFeeds } from '../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, readFileBytes } from '../../base/text/read.ts'
import type { Log } from '../../options/log.ts'
import { validityOf } from '../../protocol/domains.ts'
import { fingerprintsIn } from '../../protocol/secure/node-tls.ts'

const POLL_MS = 5000
/**
 * Certificates are renewed weeks ahead, so one that expires within this time has probably missed
 * its renewal.
 */
const NOTICE_MS = 7 * 24 * 3_600_000

export interface CertificatePair {
  readonly cert: Buffer
  readonly key: Buffer
  /**
   * The CAs for client certificates. A certificate that names a user authenticates as that user;
   * any other counts only for the etcd API and metrics.
   */
  readonly clientCa?: Buffer
}

interface CertificateFiles {
  readonly cert: string
  readonly key: string
  readonly clientCa?: string | null
}

/**
 * The certificate, the key or the client CA file cannot be used, or certificate and key do not
 * belong together.
 */
class CertificateError extends Error {
  override readonly name = 'CertificateError'
  readonly code = 'certificate'
}

export class Certificate {
  readonly #files: CertificateFiles
  #pair: CertificatePair
  /** The validity period, cached with the pair that it was read from. */
  #validity: {
    readonly of: CertificatePair
    readonly fromMs: number
    readonly toMs: number
  } | null = null
  /** The last problem that was logged, so that it is not logged again at every poll. */
  #problem = ''

  /** Throws CertificateError. */
  constructor(files: CertificateFiles) {
    this.#files = files
    this.#pair = readPair(files)
  }

  /** Returns null for a node without TLS. */
  static of(options: {
    readonly tlsCert: string | null
    readonly tlsKey: string | null
    readonly tlsClientCa: string | null
  }): Certificate | null {
    const { tlsCert: cert, tlsKey: key, tlsClientCa: clientCa } = options
    return cert === null || key === null ? null : new Certificate({ cert, key, clientCa })
  }

  get pair(): CertificatePair {
    return this.#pair
  }

  /**
   * SHA-256 in hex of the node's own certificate, the first of the chain: commands on this machine
   * accept exactly that one.
   */
  get fingerprint(): string {
    return fingerprintsIn(this.#pair.cert.toString())[0] ?? ''
  }

  /**
   * Returns a warning if the certificate is not valid yet, has expired or expires soon, and
   * otherwise null.
   */
  problemAt(nowMs: number): string | null {
    if (this.#validity?.of !== this.#pair)
      this.#validity = { of: this.#pair, ...validityOf(this.#pair.cert) }
    const { fromMs, toMs } = this.#validity
    const { cert } = this.#files
    const renew = 'Replace the file; the node reloads it without a restart.'
    const date = new Date(nowMs < fromMs ? fromMs : toMs).toISOString().slice(0, 10)
    if (nowMs < fromMs) {
      return `The certificate ${cert} is valid only from ${date} on: look at the clock of this machine.`
    }
    if (nowMs >= toMs)
      return `The certificate ${cert} expired on ${date}: clients refuse it. ${renew}`
    return toMs - nowMs < NOTICE_MS ? `The certificate ${cert} expires on ${date}. ${renew}` : null
  }

  /**
   * Polls the files, and calls `renewed` when they hold a new pair that works. Returns the timer,
   * to be cleared.
   */
  watch(log: Log, renewed: () => void): NodeJS.Timeout {
    return setInterval(() => this.#refresh(log, renewed), POLL_MS)
  }

  /** Switches to `pair`. If `renewed` throws, the node keeps the old pair. */
  #replace(pair: CertificatePair, renewed: () => void): void {
    const before = this.#pair
    this.#pair = pair
    try {
      renewed()
    } catch (error) {
      this.#pair = before
      throw error
    }
  }

  #refresh(log: Log, renewed: () => void): void {
    try {
      const pair = readPair(this.#files)
      const isNew = !isDeepStrictEqual(pair, this.#pair)
      if (isNew) this.#replace(pair, renewed)
      this.#problem = ''
      if (isNew) log('info', 'certificate.renewed', { file: this.#files.cert })
    } catch (error) {
      const reason = (error as Error).message
      if (reason === this.#problem) return
      this.#problem = reason
      log('warn', 'certificate.kept', { reason, detail: 'the node keeps its previous certificate' })
    }
  }
}

/**
 * OpenSSL reads PEM only as ASCII, so a file with a detected Unicode encoding is converted. Text
 * around the blocks may be in any code page.
 */
function pemIn(path: string): Buffer {
  const bytes = readFileBytes(path, INPUT_BYTES_MAX.certificate)
  const text = encodingOf(bytes) === null ? bytes.toString('latin1') : decodeSource(bytes, path)
  return Buffer.from(withLineFeeds(text))
}

/**
 * Reads the client CA file. One without a certificate is refused, because OpenSSL would silently
 * take it as an empty list.
 */
function readAuthorities(path: string): Buffer {
  try {
    const pem = pemIn(path)
    if (!pem.includes('-----BEGIN CERTIFICATE-----'))
      throw new Error('it contains no PEM certificate')
    new X509Certificate(pem)
    return pem
  } catch (error) {
    throw new CertificateError(
      `the certificate authority ${path} cannot be used: ${(error as Error).message}`,
    )
  }
}

export function readPair(files: CertificateFiles): CertificatePair {
  const authorities = files.clientCa ? { clientCa: readAuthorities(files.clientCa) } : {}
  try {
    const pair = { cert: pemIn(files.cert), key: pemIn(files.key), ...authorities }
    createSecureContext(pair)
    return pair
  } catch (error) {
    const reason = /key values mismatch/.test((error as Error).message)
      ? 'they do not belong together'
      : (error as Error).message
    throw new CertificateError(
      `the certificate ${files.cert} and the key ${files.key} cannot be used: ${reason}`,
    )
  }
}
