/**
 * Decides when a file on a target is damaged (rule 67): it is missing, fails its integrity check
 * (sealing.ts), or cannot be read while the target serves other files. A failure of the whole
 * target never counts as damage.
 */
import { CommandError } from '../base/command-error.ts'
import { CONFIG_FILES } from '../protocol/backup-files.ts'
import type { Target } from './target.ts'

/** The kinds of damage, from most to least certain. An unreadable file may still be intact. */
export const FAULTS = ['missing', 'damaged', 'unreadable'] as const

export class DamagedFileError extends CommandError {
  readonly path: string
  readonly fault: (typeof FAULTS)[number]

  constructor(path: string, fault: DamagedFileError['fault'], cause?: Error) {
    super(
      'bad-file',
      `${path} is ${fault}${cause ? `: ${cause.message}` : ''}`,
      `\`backup verify\` on this target names all that is damaged${path.startsWith('chunks/') ? '' : '. To read another backup, add --at with its number'}`,
    )
    this.path = path
    this.fault = fault
  }
}

/** For `catch`: damage is returned, and any other failure is thrown. */
export function damageIn(error: CommandError): CommandError {
  if (error.code === 'bad-file' || error.code === 'corrupt-snapshot') return error
  throw error
}

export function nullIfDamaged(error: CommandError): null {
  damageIn(error)
  return null
}

/**
 * Reads a file, or returns null if it is missing. It throws DamagedFileError only if two reads fail
 * while the target serves other files.
 */
export function readFrom(target: Target, path: string): Promise<Buffer | null> {
  return target.read(path).catch(async (first: Error) => {
    if (!(await isServing(target))) throw ofTarget(first)
    // Read once more, because the target may have been down and have recovered just now.
    return target.read(path, { isOnce: true }).catch(async (error: Error) => {
      throw (await isServing(target))
        ? new DamagedFileError(path, 'unreadable', error)
        : ofTarget(error)
    })
  })
}

/** Whether a read has failed because of the whole target, so that further ones are pointless. */
export function isTargetFailure(error: unknown): boolean {
  return (error as { isOfTarget?: true }).isOfTarget === true
}

function ofTarget(error: Error): Error {
  return Object.assign(error, { isOfTarget: true })
}

export async function isServing(target: Target): Promise<boolean> {
  const reads = CONFIG_FILES.map((one) => target.read(one, { isOnce: true }).catch(() => null))
  return (await Promise.all(reads)).some((bytes) => bytes !== null)
}
