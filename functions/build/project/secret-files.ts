/** Recognises the files and folders that hold secrets, by name and by content (rule 68). */

import { createPrivateKey, createPublicKey } from 'node:crypto'
import { closeSync, existsSync, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { CONFIG_FILES } from '../../../protocol/backup-files.ts'
import { hasBackupKey } from '../../../protocol/secure/backup-key.ts'
import { type Content, contentsOf } from './file-contents.ts'

export interface Secret {
  /** Such as "a private key". */
  readonly what: string
  /**
   * `likely` content has the form of a secret that raft-p2p gives out. A `possible` one is often
   * harmless, as a presentation named `talk.key` is. An `unlikely` one merely looks like a secret,
   * as a sample in a manual does. It is not published either. But a server, whose files are not
   * public, gets it with a warning, unless it is one of the cluster's own (own-secrets.ts).
   */
  readonly certainty: 'certain' | 'likely' | 'possible' | 'unlikely'
}

const VARIABLES = /^\.env|^\.dev\.vars/i
const TOPIC_NAME = /(^|\.)(topic|invitation)(\.txt)?$|[_-]topic(\.txt)?$/i
const KEY_NAME = /\.(key|pem|p8|p12|pfx|ppk|jks|keystore)$|^id_(rsa|dsa|ecdsa|ed25519)$/i
const PAGE_OR_CODE = /\.(html?|[cm]?js|map|wasm|pdf)$/i
const MANUAL = /\.(mdx?|markdown|rst|adoc)$/i
/** Random digits alone may be a key or a hash, so the name of their file decides. */
const SECRET_NAME =
  /secret|passw|credential|invit|topic|backup|admin|tokens?(?![a-z])|(?<![a-z])(api)?keys?(?![a-z])/i
const HASH_NAME =
  /version|build|commit|revision|release|latest|etag|digest|hash|checksum|fingerprint|integrity|manifest|verif|(?<![a-z])(id|rev|sha\d*)(?![a-z])/i
const CHECKSUM_OR_PROOF = /(sha\d*|sums?|hash)(\.txt)?$|\/\.well-known\//i
/** Syntax of a page or script. The output of a command that prints a token never has it. */
const SYNTAX = /[<(;]|=\s*["'`{]|\bexport default\b/

/** A library for cryptography has the first line too, but no key after it. */
const PEM_KEY =
  /-----BEGIN [A-Z\d ]{0,20}PRIVATE KEY(?: BLOCK)?-----(?=(?:\s|\\[rn]){1,999}[A-Za-z\d+/])(.*?)(?=-----|$)/gs
/** The shortest key in PEM, for Ed25519, has 64 characters. */
const PEM_CHARS_MIN = 64
const OTHER_KEY = /^PuTTY-User-Key-File-|AGE-SECRET-KEY-1[A-Z\d]{58}/
const PUBLIC_KEY = /-----BEGIN (CERTIFICATE|[A-Z ]{0,20}PUBLIC KEY)/
/**
 * Matches a topic. A random one has only one letter case, which tells it from a piece of base64.
 */
const TOPIC = /(?<![A-Za-z\d])(rp1[a-z\d]{58}|RP1[A-Z\d]{58}|rp1phrase:[\w%])/
/** A backup key without a checksum, which still opens its backups. */
const HEX_KEY = /^\W*([\da-f]{64})\s*$/
/** 32 bytes in base64url end in one of 16 characters. */
const TOKEN = String.raw`[\w-]{42}[AEIMQUYcgkosw048](?![\w-])`
export const USER_TOKEN = new RegExp(String.raw`(?<![\w.])(user|(login|app)\.[\w-]+)\.${TOKEN}`)
const ROLE_TOKEN = new RegExp(
  String.raw`(RAFT_P2P_TOKEN\W{1,4}|/(\?[\w=]+)?#token=|"role":\s*"(read|write|admin)",\s*"token":\s*"|"(admin|write)Token":\s*")${TOKEN}`,
)
/**
 * Matches a token that is alone on its line. It must have both letter cases, or it is more likely a
 * name or a checksum.
 */
const BARE_TOKEN = new RegExp(String.raw`^["']?(?=.*[a-z])(?=.*[A-Z])(${TOKEN})["']?\s*$`, 'm')

/** An invitation with a self-chosen topic, which is any text. */
const BARE_INVITATION = /^[^\n]+\.[\da-f]{32}\s*$/
/** The cache of self-chosen topics, which looks like a list of files with their hashes. */
const TOPIC_CACHE = /^\[\["((?:[^"\\]|\\.){1,65536})","[\da-f]{64}"\]/
const FILE_NAME = /^[\w./@~-]+\.[a-z\d]{2,5}$/
/**
 * A derived S3 secret has 40 hex digits. A chosen one, or one of AWS, is known only by the lines
 * around it.
 */
const S3_FORMS = [
  /secret_?(access_?)?key["']?\s*[=:]\s*["']?[\da-f]{40}\b/i,
  /endpoint(_url)? ?= ?\S{1,999}\s+((export aws_(default_)?)?region ?= ?'?us-east-1'?\s+){1,2}(export )?(aws_)?access_key_id ?=/i,
  /us-east-1'?\s+(export )?(aws_)?access_key_id ?= ?'?(?!\S{0,40}(example|your|xxx|[<$*]|\.\.\.))(A[KS]IA|\S{1,199}\s+(export )?(aws_)?secret_access_key)/i,
  /"secretKey":\s*"(?:[^"\\]|\\.){1,999}",\s*"region":\s*"us-east-1",\s*"endpoints"/,
]
/** Every manual of an S3 client has such lines. */
const S3_SAMPLE = /region ?= ?'?us-east-1'?\s+(export )?(aws_)?access_key_id ?=/i
const NODE_KEY = /"secretKey":\s*"([\da-f]{64})([\da-f]{64})"/g
/** Each check costs a key derivation. */
const NODE_KEYS_CHECKED_MAX = 100
const ED25519_IN_PKCS8 = '302e020100300506032b657004220420'

/**
 * The formats that nodes store and commands print, apart from tokens and S3 keys. Each pattern must
 * take linear time, because a file may be one line of 32 MiB.
 */
const FORMS: readonly (readonly [what: string, Secret['certainty'], RegExp])[] = [
  ["a cluster's snapshot", 'certain', /RP2SNP\r\n/],
  ["a node's log", 'certain', /RP2WAL\r\n/],
  ['saved contexts', 'certain', /^\{\s*"current":[^[]*"contexts":\s*\[.*?"flags":\s*\{/s],
  ["a node's chunks", 'likely', /^RP[CI]1.{0,28}[^\s -~]/s],
  ["a node's log", 'likely', /^(segment \S+ |\{"type":"segment",).*\bstorageId\b/],
  ['an export of keys', 'likely', /^\{"format":"raft-p2p-keys"/],
  ['an invitation', 'likely', /^[^\n]+\.[\da-f]{32}\.i[\da-f]{32}\s*$/],
  [
    'an invitation',
    'likely',
    /^\{\s*"invite":\s*"[^\n]+\.[\da-f]{32}(\.i[\da-f]{32})?",\s*"clusterId"/,
  ],
]
const LOOKS_LIKE = ' has text that looks like '
const KEY_BYTES_MAX = 16 * 1024
/** A larger file cannot be deployed anyway. */
export const SEARCHED_BYTES_MAX = 32 * 2 ** 20
/** Babylon.js keeps textures in files named `*.env`, which begin with these bytes. */
const TEXTURE = Buffer.from('86168796f6d69636', 'hex')

/**
 * Judges a file or folder by its name and content. It follows a symbolic link, but judges only the
 * last name in `path`.
 */
export function secretAt(path: string): Secret | null {
  return secretByName(path) ?? secretInFile(path)
}

/** Judges a file by its name, and a folder also by the names in it. */
export function secretByName(path: string): Secret | null {
  const name = basename(path)
  if (VARIABLES.test(name) || (/\.env$/i.test(name) && !isTexture(path)))
    return { what: 'local variables', certainty: 'certain' }
  if (name.toLowerCase() === '.git') return { what: 'a Git repository', certainty: 'certain' }
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return null
  const has = (entry: string): boolean => existsSync(join(path, entry))
  if (CONFIG_FILES.some(has)) return { what: 'backups', certainty: 'certain' }
  const isData = has('identity.json') && ['wal', 'topic', 'lock', 'endpoint.json'].some(has)
  return isData ? { what: 'a data directory', certainty: 'certain' } : null
}

function isTexture(path: string): boolean {
  const head = Buffer.alloc(TEXTURE.length)
  try {
    if (!statSync(path).isFile()) return false
    const file = openSync(path, 'r')
    try {
      readSync(file, head)
    } finally {
      closeSync(file)
    }
  } catch {
    // A file that cannot be read is left out by its name.
  }
  return head.equals(TEXTURE)
}

/** Whether the content is a page or a script, which may need a token to reach the cluster. */
export function isProgram({ path, text }: Content): boolean {
  return PAGE_OR_CODE.test(path) && SYNTAX.test(text)
}

/**
 * Searches a file and the entries of an archive. An archive of source code often has sample keys,
 * so a secret inside one is never `certain`, and a `!` line can publish it.
 */
export function secretInFile(path: string): Secret | null {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (!stat?.isFile() || stat.size > SEARCHED_BYTES_MAX) return null
  return secretInBytes(readFileSync(path), path)
}

/** Like `secretInFile`, for the content of the file at `path`. */
export function secretInBytes(bytes: Buffer, path: string): Secret | null {
  const [own = null, ...packed] = contentsOf(bytes, path).map(secretIn)
  const isStrong = (one: Secret | null): boolean =>
    one?.certainty === 'certain' || one?.certainty === 'likely'
  if (isStrong(own)) return own
  const inside = packed.find(isStrong)
  if (inside) return { ...inside, certainty: 'likely' }
  const weak = packed.find((one) => one !== null)
  return own ?? (weak ? { ...weak, certainty: 'unlikely' } : null)
}

export function secretIn(content: Content): Secret | null {
  const { path, bytes, text } = content
  const name = basename(path)
  const isSmall = bytes.length <= KEY_BYTES_MAX
  const isPage = PAGE_OR_CODE.test(name)
  if (TOPIC.test(text)) return { what: 'a topic', certainty: isPage ? 'likely' : 'certain' }
  if (hasBackupKey(text)) return { what: 'the key of backups', certainty: 'certain' }
  const [what, certainty] = FORMS.find(([, , form]) => form.test(text)) ?? []
  if (what && certainty) return { what, certainty: isProgram(content) ? 'likely' : certainty }
  const nodeKeys = [...text.matchAll(NODE_KEY)]
  if (nodeKeys.length > NODE_KEYS_CHECKED_MAX || nodeKeys.some(isKeyPair))
    return { what: "a node's key", certainty: isProgram(content) ? 'likely' : 'certain' }
  const [, cached] = TOPIC_CACHE.exec(text) ?? []
  if (cached !== undefined && (!FILE_NAME.test(cached) || SECRET_NAME.test(name)))
    return { what: 'a topic', certainty: 'certain' }
  const hasS3Keys = S3_FORMS.some((form) => form.test(text))
  if (hasS3Keys && !isProgram(content) && !MANUAL.test(name))
    return { what: 'S3 keys', certainty: 'likely' }
  const pems = [...text.matchAll(PEM_KEY)].map(([, body = '']) => body)
  if (
    pems.some(isWholeKey) ||
    OTHER_KEY.test(text) ||
    (isSmall && (isDerKey(bytes) || isJsonKey(text)))
  )
    return { what: 'a private key', certainty: isPage ? 'possible' : 'certain' }
  if (!isProgram(content) && (USER_TOKEN.test(text) || ROLE_TOKEN.test(text)))
    return { what: 'a token', certainty: 'likely' }
  const bare = isSmall ? bareSecretIn(content) : null
  if (bare !== null && bare.certainty !== 'unlikely') return bare
  if (TOPIC_NAME.test(name)) return { what: 'probably a topic', certainty: 'possible' }
  if (KEY_NAME.test(name) && !PUBLIC_KEY.test(text))
    return { what: 'probably a key', certainty: 'possible' }
  if (hasS3Keys || S3_SAMPLE.test(text)) return { what: 'S3 keys', certainty: 'unlikely' }
  if (pems.length + nodeKeys.length > 0) return { what: 'a private key', certainty: 'unlikely' }
  return cached === undefined ? bare : { what: 'a topic', certainty: 'unlikely' }
}

export function mentionsS3Keys(text: string): boolean {
  return S3_SAMPLE.test(text) || S3_FORMS.some((form) => form.test(text))
}

/**
 * Whether the two halves are a real key pair: a node's secret key is its seed and its public key. A
 * sample in a manual has arbitrary digits.
 */
function isKeyPair([, seed, publicKey = '']: RegExpMatchArray): boolean {
  const key = Buffer.from(ED25519_IN_PKCS8 + seed, 'hex')
  const derived = createPublicKey(createPrivateKey({ key, type: 'pkcs8', format: 'der' }))
  return derived.export({ type: 'spki', format: 'der' }).toString('hex').endsWith(publicKey)
}

/** Whether this is a complete PEM key. A manual cuts its sample short, or has a placeholder. */
function isWholeKey(body: string): boolean {
  // If the END line is missing, other text follows the key. An ellipsis there must not make the key
  // pass for a sample.
  const [key = ''] = body
    .slice(0, KEY_BYTES_MAX)
    .trimStart()
    .split(/\n[ \t]*[a-z]{1,20} /i, 1)
  return body.length >= PEM_CHARS_MIN && !/\.\.\.|\xe2\x80\xa6/.test(key)
}

/**
 * Finds a secret that has no recognisable prefix, in a file to which a command's output was
 * redirected.
 */
function bareSecretIn({ path, text }: Content): Secret | null {
  const name = basename(path)
  const found = (what: string, otherwise: Secret['certainty']): Secret => {
    if (SECRET_NAME.test(name)) return { what: `probably ${what}`, certainty: 'likely' }
    const certainty = HASH_NAME.test(name) ? 'unlikely' : otherwise
    return { what: certainty === 'unlikely' ? what : `probably ${what}`, certainty }
  }
  if (BARE_INVITATION.test(text)) return found('an invitation', 'unlikely')
  if (CHECKSUM_OR_PROOF.test(path)) return null
  // A file that proves the ownership of a site is often named after its content.
  const [, token = name] = BARE_TOKEN.exec(text) ?? []
  if (!name.includes(token)) return found('a token', 'unlikely')
  const [, key = name] = HEX_KEY.exec(text) ?? []
  // The cluster does not reveal its backup key, so own-secrets.ts cannot check this one later. It
  // is therefore `possible` and not `unlikely`.
  return name.includes(key) ? null : found('a key', 'possible')
}

/** Returns the warning about a server's file that is `unlikely` to hold a secret. */
export function lookalikeWarning(name: string, { what }: Secret): string {
  return `${name}${LOOKS_LIKE}${what}, and is deployed. If that is a real secret, list the file in .assetsignore; if not, add the line !${name} there`
}

/** Returns the name of the file if the warning is from `lookalikeWarning`. */
export function lookalikeIn(warning: unknown): string | undefined {
  const at = typeof warning === 'string' ? warning.indexOf(LOOKS_LIKE) : -1
  return at === -1 ? undefined : `${warning}`.slice(0, at)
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
