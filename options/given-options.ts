/** Loads the config file, and expands `~` in the paths among a node's options. */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { UsageError } from '../base/command-error.ts'
import { expandHome, INPUT_BYTES_MAX, isMissing, readTextFile } from '../base/text/read.ts'
import { type ConfigFile, type GivenOptions, JOIN_FLAGS } from './config.ts'

const PATH_FLAGS = JOIN_FLAGS.filter(({ takes }) => takes === 'FILE' || takes === 'DIR')

const SECRET_FLAGS = [
  'data',
  'objects-dir',
  'topic-file',
  'default-topic-file',
  'tls-key',
  'config',
]

/** Returns the paths among these flags whose content gives access to the cluster or its data. */
export function secretPathsOf(textOf: (flag: string) => string | null | undefined): string[] {
  return SECRET_FLAGS.flatMap((flag) => textOf(flag) || []).map((path) => resolve(path))
}

/** Throws CommandError. */
export async function loadConfigFile(path: string): Promise<ConfigFile> {
  const { parseJsonText } = await import('../base/text/json-text.ts')
  try {
    const text = readTextFile(path, INPUT_BYTES_MAX.config)
    return { path, json: parseJsonText(text, `--config ${path}`) }
  } catch (error) {
    throw isMissing(error) ? new UsageError(`--config ${path}: there is no such file`) : error
  }
}

export function withLocalPaths(given: GivenOptions): GivenOptions {
  const all = new Map(given)
  for (const { flag } of PATH_FLAGS) {
    const one = given.get(flag)
    if (one === undefined) continue
    const path = expandHome(one.text)
    all.set(flag, { ...one, text: flag === 'data' ? existingSpelling(path) : path })
  }
  return all
}

/**
 * Returns the garbled spelling of `path` if only that exists. Version 0.1.0 read non-ASCII letters
 * of a Windows-1252 config file as U+FFFD, and created its data directory under that name.
 */
function existingSpelling(path: string): string {
  const garbled = path.replaceAll(/\P{ASCII}/gu, '\ufffd')
  return garbled !== path && !existsSync(path) && existsSync(garbled) ? garbled : path
}
