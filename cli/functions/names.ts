/** The check of a function's name, for all commands. */
import { isFunctionName } from '../../functions/store/record.ts'
import { UsageError } from '../command.ts'

export function checkName(name: string): void {
  if (isFunctionName(name)) return
  throw new UsageError(
    `the name of a function must consist of lower-case letters, digits and "-", not "${name}"`,
  )
}
