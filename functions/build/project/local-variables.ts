/** The secrets that `dev` gives to a project. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import { INPUT_BYTES_MAX } from '../../../base/text/read.ts'
import type { Variables } from '../../store/record.ts'
import { projectText } from './project-text.ts'
import { isFolder, type Touch } from './wrangler-file.ts'

/** Matches a line `NAME=value`, with the further lines of a quoted value. */
const ASSIGNMENT = /^[^#=\r\n]+=[ \t]*("[^"]*"|'[^']*'|`[^`]*`)?[^\n]*/gm

/**
 * Reads local secrets from the first of wrangler's files that exists: `.dev.vars` or `.env`,
 * preferring the variant for the environment.
 */
export function localVariables(
  folders: readonly string[],
  environment: string | null,
  touch: Touch,
): Variables {
  const names = ['.dev.vars', '.env'].flatMap((name) =>
    environment === null ? name : [`${name}.${environment}`, name],
  )
  const paths = folders.flatMap((folder) => names.map((name) => join(folder, name)))
  for (const path of paths) touch(path)
  const file = paths.find((path) => existsSync(path) && !isFolder(path))
  return file ? variablesIn(projectText(file, INPUT_BYTES_MAX.secret)) : {}
}

/**
 * Parses each assignment alone, because the `parseEnv` of Node 20 takes a line of spaces or an
 * indented comment for a part of a name.
 */
function variablesIn(text: string): Variables {
  const assignments = text.match(ASSIGNMENT) ?? []
  return Object.assign({}, ...assignments.map((one) => parseEnv(`${one.trim()}\n`)))
}
