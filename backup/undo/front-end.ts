/** What an undo needs from the command or the program that runs it. */
import type { Text } from '../../base/pure/advice.ts'
import type { Repository } from '../repository.ts'

export interface Stage {
  readonly label: 'comparing' | 'checking' | 'restoring'
  /** The number of keys and files, or null before the first comparison. */
  readonly total: number | null
}

export interface FrontEnd {
  /** Without it, the undo restores from a point. */
  readonly openTarget?: (() => Promise<Repository>) | undefined
  readonly signal?: AbortSignal | undefined
  /** Whether earlier sources are compared when nothing differs. That only yields advice. */
  readonly wantsAdvice: boolean
  /** The undo is refused unless its plan has this id. */
  readonly ifPlan?: string | undefined
  /**
   * It is called before the first change, and prevents that by throwing. It returns whether someone
   * has agreed to exactly this plan.
   */
  confirm(plan: readonly Text[]): Promise<boolean>
  inStage<T>(stage: Stage, work: (advance: (count: number) => void) => Promise<T>): Promise<T>
  warn(text: Text): void
  /** Calls `last` if the process ends before the returned function is called. */
  atExit?(last: () => void): () => void
}
