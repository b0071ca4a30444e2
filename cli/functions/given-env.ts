/** Reads the file of `functions env`. */

import { basename } from 'node:path'
import { INPUT_BYTES_MAX, readTextStream } from '../../base/text/read.ts'
import { type Assignment, envFileIn, expanded } from '../../functions/build/project/env-file.ts'
import { projectText } from '../../functions/build/project/project-text.ts'
import { isVariableName, VARIABLE_NAME_RULE } from '../../functions/deploy/variables.ts'
import { type Invocation, UsageError, warn } from '../command.ts'

const ERRORS_MAX = 10

/** Throws UsageError if any line cannot be stored. */
export async function givenEnv({ io }: Invocation, path: string): Promise<readonly Assignment[]> {
  const source = path === '-' ? 'stdin' : path
  const text =
    path === '-'
      ? await readTextStream(io.stdin, source, INPUT_BYTES_MAX.secret)
      : projectText(path, INPUT_BYTES_MAX.secret)
  const file = envFileIn(text, source)
  // Expand variables as `dev` does, except that an unknown `$NAME` stays as it is. Otherwise a
  // password that contains a "$" would lose a part.
  const { assignments, errors, warnings } = basename(path).startsWith('.dev.vars')
    ? file
    : expanded(file, 'kept')
  const misnamed = assignments.filter(({ key }) => !isVariableName(key))
  const all = [...errors, ...misnamed.map(({ place }) => `${place}: ${VARIABLE_NAME_RULE}`)]
  if (all.length > 0) throw new UsageError(all.slice(0, ERRORS_MAX).join('\n'), 'Nothing was set')
  if (assignments.length === 0)
    throw new UsageError(`${source} must have lines of KEY=value, but has none`)
  for (const one of warnings) warn(io, one)
  return assignments
}
