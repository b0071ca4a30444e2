/** Recognises a write that has failed because the disk or the user's quota is full. */

/**
 * Node and Deno have no name for an exceeded quota, and report its number: 122 on Linux, and 69 on
 * macOS.
 */
const NO_SPACE = /\b(ENOSPC|EDQUOT|No space left|(Unknown system error -|os error )(122|69))\b/

/**
 * Whether a write has failed for lack of space. It also looks at the message, because an error from
 * another member has no code.
 */
export function isDiskFull(error: Error): boolean {
  return NO_SPACE.test(`${(error as { code?: unknown }).code} ${error.message}`)
}
