/** Checks the name of a volume that a user has given. */
import { UsageError } from '../base/command-error.ts'
import { isVolumeName } from '../protocol/volumes.ts'

export function checkVolumeName(name: unknown): string {
  if (isVolumeName(name)) return name
  throw new UsageError(
    `the name of a volume must have 1 to 50 lowercase letters, digits and inner hyphens, but is ${JSON.stringify(name)}`,
  )
}
