/**
 * Parses the integers and sizes of flags, settings and the shell. A comma is refused, because
 * `1,500` may mean 1500 or 1.5.
 */

/** Parses `1500`, `+1500` or `1_500`. Returns null for anything else. */
export function parseWholeNumber(text: string): number | null {
  const trimmed = text.trim()
  const value = Number(trimmed.replaceAll('_', ''))
  return /^\+?\d+(_\d{3})*$/.test(trimmed) && Number.isSafeInteger(value) ? value : null
}

/**
 * Parses a size such as `1048576`, `512KiB` or `1.5 GiB`, or returns null. `MiB`, `Mi` and `M` are
 * powers of 1024, as in Docker and the JVM; `MB` is a power of 1000. A fraction of a unit is
 * rounded to whole bytes.
 */
export function parseBytes(text: string): number | null {
  const match = /^([\d_]+(?:\.\d+)?|\.\d+)\s*(?:b|bytes?|([kmgt])(ib|i|b)?)?$/.exec(
    text.trim().toLowerCase(),
  )
  if (match === null) return null
  const [, digits = '', prefix, suffix] = match
  const count = digits.includes('_') ? (parseWholeNumber(digits) ?? Number.NaN) : Number(digits)
  const unit = (suffix === 'b' ? 1000 : 1024) ** ('kmgt'.indexOf(prefix ?? '-') + 1)
  const bytes = prefix === undefined ? count : Math.round(count * unit)
  return Number.isSafeInteger(bytes) ? bytes : null
}
