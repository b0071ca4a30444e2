/**
 * Tells the command that starts the service of a volume how the start goes. The journal cannot do
 * that: where it is not persistent, an ordinary user may not read even their own. So `run` copies
 * its first messages into a file, after a line with its version.
 */
import { appendFileSync, writeFileSync } from 'node:fs'
import { VERSION } from '../../options/version.ts'
import type { Io } from '../command.ts'

/** The unit sets this to the path of the file. */
export const REPORT_VARIABLE = 'RAFT_P2P_RUN_REPORT'
export const REPORT_FILE = 'start'
const MESSAGES_MAX = 100

/** It hooks into stderr itself, because the failure that ends the command is printed there too. */
export function reportStart({ env, stderr }: Io): void {
  const path = env[REPORT_VARIABLE]
  if (path === undefined) return
  const print = stderr.write.bind(stderr) as (...given: unknown[]) => boolean
  let count = 0
  save(writeFileSync, path, `${VERSION}\n`)
  stderr.write = (text: string | Uint8Array, ...rest: unknown[]) => {
    // What the program prints comes as bytes, and is no message of `run`.
    if (typeof text === 'string' && ++count <= MESSAGES_MAX) save(appendFileSync, path, text)
    return print(text, ...rest)
  }
}

function save(
  write: (path: string, text: string | Uint8Array) => void,
  path: string,
  text: string | Uint8Array,
): void {
  try {
    write(path, text)
  } catch {
    // A full /run must not keep the program from running.
  }
}
