/**
 * The members' versions in one line. They are no column, because scripts count the columns of the
 * tables from both ends.
 */
import type { NodeStatus } from '../../client/client.ts'

/** Returns null if the node names no versions, as those up to 0.5.0 do. */
export function versionsText({ members }: NodeStatus): string | null {
  if (!members.some(({ version }) => version)) return null
  const versions = [...new Set(members.map(({ version }) => version))]
  if (versions.length === 1) return `${versions[0]} on every member`
  const groups = versions.map((version) => {
    const names = members.filter((one) => one.version === version).map(({ name }) => name)
    return `${version ?? 'unknown'} on ${names.join(', ')}`
  })
  return groups.join('; ')
}
