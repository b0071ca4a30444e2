/**
 * Says when a file of a target is damaged (rule 67): it is missing, fails its seal, or cannot be
 * read while the target serves other files. A failure of the whole target is never damage.
 */
import { CommandError } from '../base/command-error.ts'
import { CONFIG_FILES } from '../protocol/backup-files.ts'
import type { Target } from './target.ts'

/** In this order they say ever less about the content. */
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

/** Returns null for a missing file. One counts as unreadable after two failures. */
export function readFrom(target: Target, path: string): Promise<Buffer | null> {
  return target.read(path).catch(async (first: Error) => {
    if (!(await isServing(target))) throw ofTarget(first)
    // The target may have been away, and have returned just now.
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
