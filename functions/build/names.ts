/** Checks the name of a function, and the host names (domains) under which it is served. */
import { domainToASCII } from 'node:url'
import { UsageError } from '../../base/command-error.ts'
import { isFunctionName } from '../store/record.ts'

export function checkName(name: string): void {
  if (isFunctionName(name)) return
  throw new UsageError(
    `the name of a function must consist of lower-case letters, digits and "-", not "${name}"`,
  )
}

/**
 * Normalises a host name as in a `Host` header: lower case and Punycode. Returns null if it is
 * invalid.
 */
export function hostNameIn(text: string): string | null {
  const name = /[/:?#@\\]/.test(text) ? '' : domainToASCII(text).replace(/\.$/, '')
  return /^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name) && name.length <= 253 ? name : null
}
