/**
 * Replaces the command line of this process in the list of processes, which every user of the
 * machine can read.
 */
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'

/**
 * The indexes of `arg_start` and `arg_end` in /proc/self/stat, counted after the process name. They
 * give the memory range of the arguments.
 */
const ARGUMENTS_START = 45
const ARGUMENTS_END = 46

/**
 * Shows `title` in the process list in place of the command line, for a program that takes a topic
 * or a token as an argument. `process.argv` is unchanged. The arguments are visible until the call,
 * and a wrapper such as `npx` keeps its own copy.
 */
export function hideArguments(title: string): void {
  // Bun copies the arguments when a program first reads them, so read them before they are
  // overwritten.
  void process.argv
  // Node and Deno write the title over the arguments. Bun only remembers it.
  process.title = title
  if ('Bun' in globalThis && process.platform === 'linux') overwriteArguments(title)
}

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
    // A hardened kernel forbids writing to /proc/self/mem. The arguments then stay visible
    // (docs/internals/topic.md).
  }
}
