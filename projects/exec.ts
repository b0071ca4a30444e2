/**
 * What `exec` and a project's primary agree on. The primary sends a random challenge. The command
 * answers with the length of its request and the request, which is encrypted for that challenge and
 * so proves the admin role. Then its stdin follows. The primary answers in frames (frames.ts).
 */
import type { Duplex } from 'node:stream'
import { decrypt, encrypt } from '../hosting/cipher.ts'
import { headOf } from '../hosting/route.ts'

export interface ExecRequest {
  readonly command: readonly string[]
  readonly service: string | null
  readonly user: string | null
  /** The rows and columns of the caller's terminal, or null without one. */
  readonly terminal: readonly [number, number] | null
}

const CHALLENGE_CHARS = 36
const LENGTH_DIGITS = 6

export async function sendRequest(
  stream: Duplex,
  request: ExecRequest,
  adminToken: string,
): Promise<void> {
  const sealed = encrypt(request, `exec ${await headOf(stream, CHALLENGE_CHARS)}`, adminToken)
  stream.write(`${sealed.length}`.padStart(LENGTH_DIGITS) + sealed)
}

/** Returns undefined unless an administrator has sent it. */
export async function takeRequest(
  stream: Duplex,
  adminToken: string,
): Promise<ExecRequest | undefined> {
  const challenge = crypto.randomUUID()
  stream.write(challenge)
  const length = await headOf(stream, LENGTH_DIGITS)
  const sealed = /^ *[1-9]\d*$/.test(length) ? await headOf(stream, Number(length)) : ''
  return decrypt(sealed, `exec ${challenge}`, adminToken) as ExecRequest | undefined
}
