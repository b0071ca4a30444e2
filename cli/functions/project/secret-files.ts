/** Recognises the files and folders that hold secrets, by name and by content. */

import { createPrivateKey } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'

export interface Secret {
  /** Such as "a private key". */
  readonly what: string
  /** False if the file may be harmless, as a manual that quotes a sample key is. */
  readonly isCertain: boolean
}

const VARIABLES = /^\.env|^\.dev\.vars|\.env$/i
const TOPIC_NAME = /(^|\.)(topic|invitation)(\.txt)?$|[_-]topic(\.txt)?$/i
const KEY_NAME = /\.(key|pem|p8|p12|pfx|ppk|jks|keystore)$|^id_(rsa|dsa|ecdsa|ed25519)$/i
const PAGE_OR_CODE = /\.(html?|[cm]?js|map|wasm|pdf)$/i
const CHECKSUM_OR_PROOF = /(sha\d*|sums?|hash)(\.txt)?$|\/\.well-known\//i

/** A library for cryptography has the first line too, but no key after it. */
const PRIVATE_KEY =
  /-----BEGIN [A-Z\d ]{0,20}PRIVATE KEY( BLOCK)?-----(\s*$|(\s|\\[rn])+[A-Za-z\d+/])|^PuTTY-User-Key-File-|AGE-SECRET-KEY-1[A-Z\d]{58}/
const PUBLIC_KEY = /-----BEGIN (CERTIFICATE|[A-Z ]{0,20}PUBLIC KEY)/
/** A random topic has one letter case, unlike a piece of base64. */
const TOPIC = /(?<![A-Za-z\d])(rp1[a-z\d]{58}|RP1[A-Z\d]{58}|rp1phrase:[\w%])/
/** `backup init` writes such a key. */
const HEX_KEY = /^\W*[\da-f]{64}\s*$/
const KEY_BYTES_MAX = 16 * 1024
/** A larger file cannot be deployed anyway. */
const SEARCHED_BYTES_MAX = 32 * 2 ** 20

/** Follows a symbolic link, but judges only the last name in `path`. */
export function secretAt(path: string): Secret | null {
  const name = basename(path)
  if (VARIABLES.test(name)) return { what: 'local variables', isCertain: true }
  if (name.toLowerCase() === '.git') return { what: 'a Git repository', isCertain: true }
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat?.isFile() && stat.size <= SEARCHED_BYTES_MAX) return secretIn(readFileSync(path), path)
  const has = (entry: string): boolean => existsSync(join(path, entry))
  const isData = has('identity.json') && ['wal', 'topic', 'lock', 'endpoint.json'].some(has)
  return isData ? { what: 'a data directory', isCertain: true } : null
}

function secretIn(bytes: Buffer, path: string): Secret | null {
  const name = basename(path)
  const isSmall = bytes.length <= KEY_BYTES_MAX
  // PowerShell redirects output into UTF-16.
  const text = isSmall ? bytes.toString('latin1').replaceAll('\0', '') : bytes.toString('latin1')
  const isCertain = !PAGE_OR_CODE.test(name)
  if (TOPIC.test(text)) return { what: 'a topic', isCertain }
  if (PRIVATE_KEY.test(text) || (isSmall && (isDerKey(bytes) || isJsonKey(text)))) {
    return { what: 'a private key', isCertain }
  }
  if (TOPIC_NAME.test(name)) return { what: 'probably a topic', isCertain: false }
  const isKey = KEY_NAME.test(name)
    ? !PUBLIC_KEY.test(text)
    : isSmall && HEX_KEY.test(text) && !CHECKSUM_OR_PROOF.test(path)
  return isKey ? { what: 'probably a key', isCertain: false } : null
}

function isJsonKey(text: string): boolean {
  return /"kty"\s*:/.test(text) && /"[dk]"\s*:\s*"[\w-]{20}/.test(text)
}

function isDerKey(key: Buffer): boolean {
  const isSequence = key[0] === 0x30
  return (['pkcs8', 'pkcs1', 'sec1'] as const).some((type) => {
    try {
      return isSequence && createPrivateKey({ key, type, format: 'der' }).type === 'private'
    } catch {
      return false
    }
  })
}
