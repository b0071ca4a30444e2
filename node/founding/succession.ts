/**
 * A cluster that `recover` or a restore with `--take-over` makes is the *successor* of the old one,
 * and its id shows that: the first half is random, and the second is the old one's plus a constant.
 * So invitations that are written into systemd units and scripts stay usable, also on a machine
 * that has no data. An id grants no access.
 */

const HALF = 16
const STEP = 0x9e3779b97f4a7c15n
/**
 * The most recoveries in a row that are recognised. With this limit, the chance that two unrelated
 * ids seem related is 1 in 2^56.
 */
const GENERATIONS_MAX = 256

/** `randomId` has 32 hex digits, like every cluster id. */
export function successorId(clusterId: string, randomId: string): string {
  const next = BigInt.asUintN(64, BigInt(`0x0${clusterId.slice(HALF)}`) + STEP)
  return randomId.slice(0, HALF) + next.toString(16).padStart(HALF, '0')
}

/**
 * A cluster that is restored without `--take-over` may run as a copy beside the original cluster,
 * and the original's invitations must not lead to the copy. So the copy's id is a successor's id
 * with the last bit flipped. This function converts in both directions.
 */
export function copyId(id: string): string {
  return id.slice(0, -1) + (Number(`0x${id.slice(-1)}`) ^ 1).toString(16)
}

/** Whether `later` was made from `earlier`, by one or more recoveries and restores. */
export function succeeds(later: string, earlier: string): boolean {
  for (let id = earlier, count = 0; count < GENERATIONS_MAX; count++) {
    id = successorId(id, later)
    if (id === later) return true
  }
  return false
}

/**
 * Returns the cluster to which an invitation leads: the invited one if that is visible, or else its
 * successor. Between two successors only the operator can choose.
 */
export function invitedAmong(visible: readonly string[], invited: string): string {
  if (visible.includes(invited)) return invited
  const [only = invited, ...others] = visible.filter((id) => succeeds(id, invited))
  return others.length === 0 ? only : invited
}
