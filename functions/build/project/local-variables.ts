/** The secrets that `dev` gives to a project. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'
import type { Variables } from '../../store/record.ts'
import { type EnvFile, envFileIn, expanded } from './env-file.ts'
import { projectText } from './project-text.ts'
import { isFolder, type Touch } from './wrangler-file.ts'

/**
 * Reads wrangler's files in the first folder that has any. A malformed line is only a warning,
 * because wrangler runs such a project.
 */
export function localVariables(
  folders: readonly string[],
  environment: string | null,
  touch: Touch,
): { readonly variables: Variables; readonly warnings: readonly string[] } {
  const ends = environment === null ? [''] : ['', `.${environment}`]
  const present = (folder: string, names: readonly string[]): string[] => {
    const paths = names.map((name) => join(folder, name))
    for (const path of paths) touch(path)
    return paths.filter((path) => existsSync(path) && !isFolder(path))
  }
  for (const folder of folders) {
    const own = present(
      folder,
      ends.map((end) => `.dev.vars${end}`),
    ).slice(-1)
    const shared = present(
      folder,
      ends.flatMap((end) => [`.env${end}`, `.env${end}.local`]),
    )
    if (own.length + shared.length === 0) continue
    const { assignments, errors, warnings } =
      own.length > 0 ? merged(own) : expanded(merged(shared), 'dropped')
    const variables = Object.fromEntries(assignments.map(({ key, value }) => [key, value]))
    return { variables, warnings: [...errors, ...warnings] }
  }
  return { variables: {}, warnings: [] }
}

/** A later file's value takes the earlier one's place, so that references to it get the new one. */
function merged(paths: readonly string[]): EnvFile {
  const files = paths.map((path) => envFileIn(projectText(path, INPUT_BYTES_MAX.secret), path))
  const all = files.flatMap(({ assignments }) => assignments)
  return {
    assignments: [...new Map(all.map((one) => [one.key, one])).values()],
    errors: files.flatMap(({ errors }) => errors),
    warnings: files.flatMap(({ warnings }) => warnings),
  }
}
