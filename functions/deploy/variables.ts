/** Changes the settings and secrets of a function, as a new version. */

import { CommandError, UsageError } from '../../base/command-error.ts'
import type { Access } from '../../hosting/access.ts'
import { HYPERDRIVE, hyperdriveOf } from '../bindings/hyperdrive.ts'
import { type FunctionRecord, isBinding, keyOf } from '../store/record.ts'
import { storedSecret } from '../store/secret-value.ts'
import { addVersion } from '../store/versions.ts'
import { requireAsPlanned } from './losses.ts'

const VARIABLE = /^(?!(kv|lock|once)$)[A-Za-z][A-Za-z0-9_]{0,63}$/
const VARIABLES_BYTES_MAX = 32_000

/**
 * This message does not quote the invalid variable name, because the user may have typed the secret
 * there.
 */
export const VARIABLE_NAME_RULE =
  'a KEY must begin with a letter, have at most 64 letters, digits or "_", and must not be kv, lock or once'

/** A variable has exactly one of the two fields. Null removes the variable. */
export type Variable = { readonly value?: string; readonly secret?: string | Uint8Array } | null

export interface VariableChange {
  readonly name: string
  readonly variables: Readonly<Record<string, Variable>>
  /** The version that the user has seen, or null to change any. */
  readonly planned: FunctionRecord | null
}

export function isVariableName(key: string): boolean {
  return VARIABLE.test(key)
}

export function checkVariableName(key: string): void {
  if (!isVariableName(key)) throw new UsageError(VARIABLE_NAME_RULE)
}

/** Makes one version with all the changes, or none. */
export function changeVariables(
  access: Access,
  { name, variables, planned }: VariableChange,
): Promise<FunctionRecord> {
  return addVersion(access, name, async (present) => {
    if (planned) requireAsPlanned(planned, present)
    const isUnsigned = present.version === 0 && (await access.client.get(keyOf(name))) !== null
    if (isUnsigned)
      throw new CommandError(
        'not-found',
        `${name} is not signed by an administrator: deploy ${name} again first`,
      )
    const { settings, secrets } = Object.entries(variables).reduce(withVariable, present)
    if (Buffer.byteLength(JSON.stringify([settings, secrets])) > VARIABLES_BYTES_MAX) {
      throw new UsageError(
        `settings and secrets may have at most ${VARIABLES_BYTES_MAX} bytes in all`,
      )
    }
    return { ...present, settings, secrets }
  })
}

function withVariable(
  present: FunctionRecord,
  [key, variable]: [string, Variable],
): FunctionRecord {
  const { name } = present
  const { value, secret } = variable ?? {}
  if (variable !== null && isBinding(present.bindings, key)) {
    throw new UsageError(
      `${key} is a binding of ${name}: choose another KEY, or take ${key} out of the wrangler file and deploy again`,
    )
  }
  if (
    variable !== null &&
    present.bindings.unavailable?.[key] === HYPERDRIVE &&
    !hyperdriveOf(`${secret ?? value}`)
  )
    throw new UsageError(
      `${key} is a Hyperdrive binding, and takes a URL such as postgres://USER:PASSWORD@HOST/DATABASE or mysql://...`,
    )
  const { [key]: oldSetting, ...settings } = { ...present.settings }
  const { [key]: oldSecret, ...secrets } = { ...present.secrets }
  if (secret !== undefined) secrets[key] = storedSecret(secret)
  else if (value !== undefined) settings[key] = value
  else if ((oldSetting ?? oldSecret) === undefined) {
    throw noVariable(name, key)
  }
  return { ...present, settings, secrets }
}

export function noVariable(name: string, key: string): CommandError {
  return new CommandError('not-found', `the function ${name} has no setting or secret ${key}`)
}

export function exposureWarning(key: string): string {
  return `${key} was a secret, and is now a setting, whose value is listed`
}
