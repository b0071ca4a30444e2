/** What an undo needs from the command or the program that runs it. */
import type { Text } from '../../base/pure/advice.ts'
import type { Repository } from '../repository.ts'

export interface Stage {
  readonly label: 'comparing' | 'checking' | 'restoring'
  /** The number of keys and files, or null before the first comparison. */
  readonly total: number | null
}

export interface FrontEnd {
  /** Opens the backup target. If omitted, the undo restores from a restore point. */
  readonly openTarget?: (() => Promise<Repository>) | undefined
  readonly signal?: AbortSignal | undefined
  /**
   * Whether to compare earlier restore points or backups when nothing differs. That is slow, and
   * only yields advice.
   */
  readonly wantsAdvice: boolean
  /** The undo is refused unless its plan has this id. */
  readonly ifPlan?: string | undefined
  /**
   * Called before the first change, which it can prevent by throwing. Returns whether someone has
   * confirmed exactly this plan.
   */
  confirm(plan: readonly Text[]): Promise<boolean>
  /** Called when the app or the program has stopped. It can prevent the undo by throwing. */
  whenStopped?(): Promise<void>
  inStage<T>(stage: Stage, work: (advance: (count: number) => void) => Promise<T>): Promise<T>
  warn(text: Text): void
  /** Calls `last` if the process ends before the returned function is called. */
  atExit?(last: () => void): () => void
}
