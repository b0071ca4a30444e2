/** How many files and sockets the system lets this process open. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/**
 * The descriptor limit of the strictest supported system. It is assumed when the real limit cannot
 * be read.
 */
const DESCRIPTORS_MIN = 256

let known: number | undefined

/** The soft limit of this process, which Node has already raised to the hard one. */
export function descriptorLimit(): number {
  known ??= linuxLimit() ?? shellLimit() ?? DESCRIPTORS_MIN
  return known
}

function linuxLimit(): number | null {
  try {
    return parseLimit(
      /^Max open files +(\S+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1],
    )
  } catch {
    return null
  }
}

/** Asks a shell, which inherits the limit. This works on systems without /proc. */
function shellLimit(): number | null {
  try {
    const answer = execFileSync('/bin/sh', ['-c', 'ulimit -n'], {
      timeout: 1000,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    return parseLimit(answer.toString().trim())
  } catch {
    return null
  }
}

function parseLimit(text: string | undefined): number | null {
  if (text === 'unlimited') return Number.MAX_SAFE_INTEGER
  const limit = Number(text)
  return Number.isSafeInteger(limit) && limit > 0 ? limit : null
}
