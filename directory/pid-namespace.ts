/** Tells the nodes of this container from those of other containers that share its volume. */
import { readlinkSync } from 'node:fs'
import type { Endpoint } from './directory.ts'

/** Undefined where the system has none, or does not tell. */
export function ownPidNamespace(): string | undefined {
  try {
    return readlinkSync('/proc/self/ns/pid')
  } catch {
    return undefined
  }
}

/** False when that is not known. */
export function runsInOtherContainer({ pidNamespace }: Endpoint): boolean {
  return pidNamespace !== undefined && pidNamespace !== (ownPidNamespace() ?? pidNamespace)
}
