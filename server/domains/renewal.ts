/** When a domain's certificate is ordered. All times are by the wall clock. */
import type { Domain, Validity } from '../../protocol/domains.ts'

const MINUTE_MS = 60_000
const RETRY_MS_MAX = 6 * 60 * MINUTE_MS

/**
 * A certificate is renewed in the last third of its life, as Let's Encrypt advises, unless its
 * renewal window has given a time. The last tenth is always left for retries.
 */
export function isOld({ fromMs, toMs }: Validity, nowMs: number, renewAtMs?: number): boolean {
  if (renewAtMs !== undefined) return nowMs >= Math.min(renewAtMs, toMs - (toMs - fromMs) / 10)
  return toMs - nowMs < (toMs - fromMs) / 3
}

/**
 * Returns the pause after `count` failures. The pauses stay below the five failed validations an
 * hour that Let's Encrypt allows.
 */
function backoffMs(count: number): number {
  return count < 1 ? 0 : Math.min(RETRY_MS_MAX, MINUTE_MS * 4 ** (count - 1))
}

/**
 * Draws a time from a renewal window (RFC 9773, 4.2), unless `before`, the time that was drawn
 * earlier, lies in it. `orders` counts the certificates since a window was last in the future: a CA
 * that calls each new one overdue must not cause a loop.
 */
export function renewalTime(
  { fromMs, toMs }: Validity,
  before: number | undefined,
  { nowMs, orders }: Readonly<Record<'nowMs' | 'orders', number>>,
): number {
  if (before !== undefined && before >= fromMs && before <= toMs) return before
  const drawn = Math.floor(fromMs + Math.random() * (toMs - fromMs))
  return drawn > nowMs
    ? drawn
    : Math.min(before ?? Number.POSITIVE_INFINITY, nowMs + backoffMs(orders - 1))
}

/**
 * Returns the pause before the CA is asked for the renewal window again, within the bounds of RFC
 * 9773, 4.3.
 */
export function askAgainInMs(retryAfterMs = RETRY_MS_MAX): number {
  return Math.min(Math.max(retryAfterMs, MINUTE_MS), 24 * 60 * MINUTE_MS)
}

export function retryInMs({ failure }: Domain, nowMs: number): number {
  if (failure === undefined) return 0
  const pauseMs = Math.max(backoffMs(failure.count), failure.waitMs ?? 0)
  // The distance counts in both directions: a failure that seems to lie far in the future was
  // recorded by a wrong clock.
  return Math.max(0, pauseMs - Math.abs(nowMs - failure.atMs))
}

/** Whether a member that was revoked in `revokedEpoch` may have this private key on its disk. */
export function isExposed(
  key: { readonly epoch?: number } | undefined,
  revokedEpoch: number,
): boolean {
  return (key?.epoch ?? 0) < revokedEpoch
}

export function isDue(
  domain: Domain,
  validity: Validity | null,
  { nowMs, revokedEpoch }: Readonly<Record<'nowMs' | 'revokedEpoch', number>>,
): boolean {
  const { acme, certificate } = domain
  if (acme === undefined || retryInMs(domain, nowMs) > 0) return false
  return (
    validity === null ||
    isOld(validity, nowMs, certificate?.renewAtMs) ||
    certificate?.acme !== acme ||
    isExposed(certificate, revokedEpoch)
  )
}
