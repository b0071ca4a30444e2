/** When a domain's certificate is ordered. All times are by the wall clock. */
import type { Domain, Validity } from '../../protocol/domains.ts'

const MINUTE_MS = 60_000
const RETRY_MS_MAX = 6 * 60 * MINUTE_MS

/** A certificate is renewed in the last third of its life, as Let's Encrypt advises. */
export function isOld({ fromMs, toMs }: Validity, nowMs: number): boolean {
  return toMs - nowMs < (toMs - fromMs) / 3
}

/** The pauses keep below the five failed validations an hour that Let's Encrypt allows. */
export function retryInMs({ failure }: Domain, nowMs: number): number {
  if (failure === undefined) return 0
  const pauseMs = Math.min(RETRY_MS_MAX, MINUTE_MS * 4 ** (failure.count - 1))
  // A failure that seems to lie far in the future was noted by a wrong clock.
  return Math.max(0, pauseMs - Math.abs(nowMs - failure.atMs))
}

/** Whether a member that was shut out in `revokedEpoch` has the private key on its disk. */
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
    isOld(validity, nowMs) ||
    certificate?.acme !== acme ||
    isExposed(certificate, revokedEpoch)
  )
}
