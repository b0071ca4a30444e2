/** The settings of a project's volume, and of its containers. */
import { UsageError } from '../base/command-error.ts'
import type { FunctionRecord } from '../functions/store/record.ts'
import { secretValue } from '../functions/store/secret-value.ts'
import type { VolumeSettings } from '../protocol/volume-records.ts'

/** The ports belong to the version, so they may change without `volumes set`. */
export const PROJECT_SETTINGS: VolumeSettings = {
  local: [],
  ports: [],
  fsync: 'cluster',
  isProject: true,
}

/** Returns the values of `functions set` and `functions secret`. */
export function variablesOf({ settings, secrets }: FunctionRecord): Record<string, string> {
  const texts = Object.entries(secrets).map(([name, stored]) => {
    const value = secretValue(stored)
    if (typeof value === 'string' && !value.includes('\0')) return [name, value]
    throw new UsageError(
      `a secret of a project must be text, but ${name} is bytes`,
      'Encode it, as with base64',
    )
  })
  return { ...settings, ...Object.fromEntries(texts) }
}
