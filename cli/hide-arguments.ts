/**
 * Removes the topic and tokens from the list of processes, which every user of the machine can read. cli.ts imports this file early, but
 * the arguments are visible until then, and `npx` keeps a copy. Only `--topic-file` never shows the topic.
 */
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'

/** Places in /proc/self/stat, counted behind the name of the process: where the arguments begin and end in its memory. */
const ARGUMENTS_START = 45
const ARGUMENTS_END = 46

const [, , command = ''] = process.argv
const shown = /^[a-z]{2,9}$/.test(command) ? `raft-p2p ${command}` : 'raft-p2p'
// Node and Deno write the title over the arguments. Bun only remembers it.
process.title = shown
if ('Bun' in globalThis && process.platform === 'linux') overwriteArguments(shown)

/** Bun has made its own copy of the arguments when a program reads them, as above. */
function overwriteArguments(title: string): void {
  try {
    const stat = readFileSync('/proc/self/stat', 'latin1')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const start = Number(fields[ARGUMENTS_START])
    const bytes = Buffer.alloc(Number(fields[ARGUMENTS_END]) - start)
    bytes.write(title.slice(0, bytes.length - 1))
    const memory = openSync('/proc/self/mem', 'r+')
    try {
      writeSync(memory, bytes, 0, bytes.length, start)
    } finally {
      closeSync(memory)
    }
  } catch {
    // A hardened kernel forbids it: docs/internals/topic.md says what to use instead.
  }
}
