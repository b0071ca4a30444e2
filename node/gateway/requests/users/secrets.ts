/**
 * Makes and checks the tokens and passwords of named users. The replicated state stores only their
 * hashes.
 */

import { hash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'
import { USER_TOKEN_PREFIX } from '../../../../protocol/users.ts'
import { refuse } from '../refusal.ts'

/**
 * A password hash is this name, the salt and the derived key, joined by colons. The name stands for
 * scrypt with N = 2^14, r = 8 and p = 1.
 */
const METHOD = 'scrypt-14'
const SALT_BYTES = 16
const KEY_BYTES = 32
/**
 * The most passwords queued for hashing. One hash takes about 50 ms, so the last in a full queue
 * waits several seconds.
 */
const WAITING_MAX = 128

export function hashOfToken(token: string): string {
  return hash('sha256', token)
}

/** A token has 256 random bits, so a fast hash is enough to protect it. */
export function newToken(suffix = ''): { readonly token: string; readonly tokenHash: string } {
  const token = USER_TOKEN_PREFIX + randomBytes(32).toString('base64url') + suffix
  return { token, tokenHash: hashOfToken(token) }
}

/**
 * Hashes one password at a time, because anybody may try to log in, and the log's fsyncs need the
 * same thread pool.
 */
export class Passwords {
  #last: Promise<unknown> = Promise.resolve()
  #waiting = 0

  async hash(
    password: string,
    salt = randomBytes(SALT_BYTES).toString('base64url'),
  ): Promise<string> {
    if (this.#waiting >= WAITING_MAX)
      throw refuse('overloaded', 'too many passwords are being checked; try again later')
    const derive = (): Promise<Buffer> =>
      new Promise((resolve, reject) =>
        scrypt(password, salt, KEY_BYTES, { N: 2 ** 14 }, (error, key) =>
          error ? reject(error) : resolve(key),
        ),
      )
    const key = this.#last.then(derive, derive)
    this.#last = key
    this.#waiting++
    return `${METHOD}:${salt}:${(await key.finally(() => this.#waiting--)).toString('base64url')}`
  }

  /**
   * Checks a password against its stored hash. The password is hashed even if `stored` is null, so
   * that timing does not reveal which users exist.
   */
  async matches(password: string, stored: string | null): Promise<boolean> {
    return isSameText(await this.hash(password, stored?.split(':')[1]), stored ?? '')
  }
}

/** Compares secrets in constant time. */
export function isSameText(a: string, b: string): boolean {
  return timingSafeEqual(hash('sha256', a, 'buffer'), hash('sha256', b, 'buffer'))
}
