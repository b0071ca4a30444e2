/** Recognises the files and folders that hold secrets, by name and by content (rule 68). */

import { createPrivateKey } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { hasBackupKey } from '../../../backup/new-key.ts'
import { CONFIG_FILE } from '../../../backup/target.ts'
import { type Content, contentsOf } from './file-contents.ts'

export interface Secret {
  /** Such as "a private key". */
  readonly what: string
  /**
   * `likely` content has the form of a secret that raft-p2p gives out. A `possible` one is often
   * harmless, as a manual that quotes a sample key is.
   */
  readonly certainty: 'certain' | 'likely' | 'possible'
}

const VARIABLES = /^\.env|^\.dev\.vars|\.env$/i
const TOPIC_NAME = /(^|\.)(topic|invitation)(\.txt)?$|[_-]topic(\.txt)?$/i
const KEY_NAME = /\.(key|pem|p8|p12|pfx|ppk|jks|keystore)$|^id_(rsa|dsa|ecdsa|ed25519)$/i
const PAGE_OR_CODE = /\.(html?|[cm]?js|map|wasm|pdf)$/i
const CHECKSUM_OR_PROOF = /(sha\d*|sums?|hash)(\.txt)?$|\/\.well-known\//i
/** No command prints these characters beside a token, but hardly a page or script lacks them. */
const SYNTAX = /[<(;]|=\s*["'`{]|\bexport default\b/

/** A library for cryptography has the first line too, but no key after it. */
const PRIVATE_KEY =
  /-----BEGIN [A-Z\d ]{0,20}PRIVATE KEY( BLOCK)?-----(\s*$|(\s|\\[rn])+[A-Za-z\d+/])|^PuTTY-User-Key-File-|AGE-SECRET-KEY-1[A-Z\d]{58}/
const PUBLIC_KEY = /-----BEGIN (CERTIFICATE|[A-Z ]{0,20}PUBLIC KEY)/
/** A random topic has one letter case, unlike a piece of base64. */
const TOPIC = /(?<![A-Za-z\d])(rp1[a-z\d]{58}|RP1[A-Z\d]{58}|rp1phrase:[\w%])/
/** `backup init` before 0.6.0 wrote such a key, which has no checksum. */
const HEX_KEY = /^\W*([\da-f]{64})\s*$/
/** 32 bytes in base64url end in one of 16 characters. */
const TOKEN = String.raw`[\w-]{42}[AEIMQUYcgkosw048](?![\w-])`
export const USER_TOKEN = new RegExp(String.raw`(?<![\w.])(user|(login|app)\.[\w-]+)\.${TOKEN}`)
const ROLE_TOKEN = new RegExp(
  String.raw`(RAFT_P2P_TOKEN\W{1,4}|/(\?[\w=]+)?#token=|"role":\s*"(read|write|admin)",\s*"token":\s*"|"(admin|write)Token":\s*")${TOKEN}`,
)
/** A word of one letter case is rather a name or a checksum. */
const BARE_TOKEN = new RegExp(String.raw`^["']?(?=.*[a-z])(?=.*[A-Z])(${TOKEN})["']?\s*$`, 'm')

/** What the nodes store, and what the commands print, apart from tokens. */
const FORMS: readonly (readonly [what: string, Secret['certainty'], RegExp])[] = [
  ["a cluster's snapshot", 'certain', /RP2SNP\r\n/],
  ["a node's log", 'certain', /RP2WAL\r\n/],
  ["a node's key", 'certain', /"secretKey":\s*"[\da-f]{128}"/],
  ['a topic', 'certain', /^\[\["(?:[^"\\]|\\.)+","[\da-f]{64}"\]/],
  ['saved contexts', 'certain', /^\{\s*"current":[^[]*"contexts":\s*\[/],
  ["a node's chunks", 'likely', /^RP[CI]1/],
  ["a node's log", 'likely', /^(segment \S+ |\{"type":"segment",).*\bstorageId\b/],
  ['an export of keys', 'likely', /^\{"format":"raft-p2p-keys"/],
  [
    'an invitation',
    'likely',
    /^(\{\s*"invite":\s*")?[^\n]+\.[\da-f]{32}(\.i[\da-f]{32})?(\s*$|",\s*"clusterId")/,
  ],
  ['S3 keys', 'likely', /secret_?(access_?)?key["']?\s*[=:]\s*["']?[\da-f]{40}\b/i],
  [
    'S3 keys',
    'likely',
    /region ?= ?'?us-east-1'?\s+(export )?(aws_)?access_key_id ?=.*\s+(export )?(aws_)?secret_access_key|"secretKey":\s*".+",\s*"region":\s*"us-east-1",\s*"endpoints"/i,
  ],
]
const KEY_BYTES_MAX = 16 * 1024
/** A larger file cannot be deployed anyway. */
const SEARCHED_BYTES_MAX = 32 * 2 ** 20

/** Follows a symbolic link, but judges only the last name in `path`. */
export function secretAt(path: string): Secret | null {
  const name = basename(path)
  if (VARIABLES.test(name)) return { what: 'local variables', certainty: 'certain' }
  if (name.toLowerCase() === '.git') return { what: 'a Git repository', certainty: 'certain' }
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat?.isFile() && stat.size <= SEARCHED_BYTES_MAX) return secretInFile(path)
  const has = (entry: string): boolean => existsSync(join(path, entry))
  if (has(CONFIG_FILE) || has(`${CONFIG_FILE}.copy`))
    return { what: 'backups', certainty: 'certain' }
  const isData = has('identity.json') && ['wal', 'topic', 'lock', 'endpoint.json'].some(has)
  return isData ? { what: 'a data directory', certainty: 'certain' } : null
}

/** Whether the content is a page or a script, which may need a token to reach the cluster. */
export function isProgram({ path, text }: Content): boolean {
  return PAGE_OR_CODE.test(path) && SYNTAX.test(text)
}

/** An archive of source code often has sample keys, so it can always be requested by name. */
function secretInFile(path: string): Secret | null {
  const [own = null, ...packed] = contentsOf(readFileSync(path), path).map(secretIn)
  if (own !== null && own.certainty !== 'possible') return own
  const inside = packed.find((one) => one !== null && one.certainty !== 'possible')
  return inside ? { ...inside, certainty: 'likely' } : own
}

function secretIn(content: Content): Secret | null {
  const { path, bytes, text } = content
  const name = basename(path)
  const isSmall = bytes.length <= KEY_BYTES_MAX
  const isPage = PAGE_OR_CODE.test(name)
  if (TOPIC.test(text)) return { what: 'a topic', certainty: isPage ? 'likely' : 'certain' }
  if (hasBackupKey(text)) return { what: 'the key of backups', certainty: 'certain' }
  const [what, certainty] = FORMS.find(([, , form]) => form.test(text)) ?? []
  if (what && certainty) return { what, certainty: isProgram(content) ? 'likely' : certainty }
  if (PRIVATE_KEY.test(text) || (isSmall && (isDerKey(bytes) || isJsonKey(text))))
    return { what: 'a private key', certainty: isPage ? 'possible' : 'certain' }
  if (!isProgram(content) && (USER_TOKEN.test(text) || ROLE_TOKEN.test(text)))
    return { what: 'a token', certainty: 'likely' }
  // A file that proves the ownership of a site is often named after its content.
  const [, token = name] = (isSmall && BARE_TOKEN.exec(text)) || []
  const [, key = name] = (isSmall && HEX_KEY.exec(text)) || []
  const isProof = CHECKSUM_OR_PROOF.test(path)
  if (!isProof && !name.includes(token)) return { what: 'probably a token', certainty: 'likely' }
  if (!isProof && !name.includes(key)) return { what: 'probably a key', certainty: 'likely' }
  if (TOPIC_NAME.test(name)) return { what: 'probably a topic', certainty: 'possible' }
  const isKey = KEY_NAME.test(name) && !PUBLIC_KEY.test(text)
  return isKey ? { what: 'probably a key', certainty: 'possible' } : null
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
