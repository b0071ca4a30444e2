/** Tells the nodes of this container from those of other containers that share its volume. */
import { readlinkSync } from 'node:fs'
import type { Endpoint } from './directory.ts'

/** Returns undefined where the system has no PID namespaces, or does not reveal them. */
export function ownPidNamespace(): string | undefined {
  try {
    return readlinkSync('/proc/self/ns/pid')
  } catch {
    return undefined
  }
}

/** Returns false when either PID namespace is unknown. */
export function runsInOtherContainer({ pidNamespace }: Endpoint): boolean {
  return pidNamespace !== undefined && pidNamespace !== (ownPidNamespace() ?? pidNamespace)
}
