/**
 * Summarises the members' versions in one line. A new column in the member tables would break
 * scripts, which count the columns from both ends.
 */
import type { NodeStatus } from '../../client/client.ts'

/** Returns null if the node has no members yet. */
export function versionsText({ members }: NodeStatus): string | null {
  if (members.length === 0) return null
  const versions = [...new Set(members.map(({ version }) => version))]
  if (versions.length === 1) return `${versions[0]} on every member`
  const groups = versions.map((version) => {
    const names = members.filter((one) => one.version === version).map(({ name }) => name)
    return `${version ?? 'unknown'} on ${names.join(', ')}`
  })
  return groups.join('; ')
}
