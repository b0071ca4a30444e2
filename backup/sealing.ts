/**
 * Protects each file of a backup (docs/internals/backups.md). Its path is authenticated too, so no
 * file can stand in for another.
 *
 *   encrypted   salt (16), AES-256-GCM of the content, tag (16)
 *   plain       the content, SHA-256 of path and content (32)
 */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  hkdfSync,
  randomBytes,
  scrypt,
} from 'node:crypto'

/** The number of bytes that both forms add to the content. */
export const SEAL_BYTES = 32
const HALF = SEAL_BYTES / 2
const CIPHER = 'aes-256-gcm'
/** Each file is encrypted with a key of its own, so a constant nonce is safe. */
const NONCE = Buffer.alloc(12)
const SCRYPT = { N: 2 ** 15, r: 8, p: 3, maxmem: 64 * 1024 * 1024 }

/**
 * A derivation takes a third of a second, and a command or a node opens its target several times.
 * So the last result is kept.
 */
let derived: { readonly secret: string; readonly salt: string; readonly master: Buffer } | undefined

export async function masterKeyOf(secret: string, salt: string): Promise<Buffer> {
  if (derived?.secret === secret && derived.salt === salt) return derived.master
  const master = await new Promise<Buffer>((resolve, reject) =>
    scrypt(secret.normalize(), salt, 32, SCRYPT, (error, key) =>
      error ? reject(error) : resolve(key),
    ),
  )
  derived = { secret, salt, master }
  return master
}

export function seal(master: Buffer | null, path: string, content: Uint8Array): Uint8Array[] {
  if (master === null) return [content, digestOf(path, content)]
  const salt = randomBytes(HALF)
  const cipher = createCipheriv(CIPHER, keyOf(master, salt, path), NONCE)
  return [salt, cipher.update(content), Buffer.concat([cipher.final(), cipher.getAuthTag()])]
}

/** Returns null if the file is damaged, or was sealed with another key or path. */
export function unseal(master: Buffer | null, path: string, file: Buffer): Buffer | null {
  if (file.length < SEAL_BYTES) return null
  if (master === null) {
    const content = file.subarray(0, -SEAL_BYTES)
    return digestOf(path, content).equals(file.subarray(-SEAL_BYTES)) ? content : null
  }
  const cipher = createDecipheriv(CIPHER, keyOf(master, file.subarray(0, HALF), path), NONCE)
  cipher.setAuthTag(file.subarray(-HALF))
  try {
    return Buffer.concat([cipher.update(file.subarray(HALF, -HALF)), cipher.final()])
  } catch {
    return null
  }
}

function keyOf(master: Buffer, salt: Buffer, path: string): Buffer {
  return Buffer.from(hkdfSync('sha256', master, salt, path, 32))
}

function digestOf(path: string, content: Uint8Array): Buffer {
  return createHash('sha256').update(`${path}\n`).update(content).digest()
}
