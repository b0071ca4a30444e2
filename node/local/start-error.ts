/** Why a node could not start. */
import { keepAdvice, plain, type Text } from '../../base/pure/advice.ts'
import { shareClass } from '../../base/shared-class.ts'

export type StartErrorCode =
  | 'locked'
  | 'port-in-use'
  | 'corrupt-log'
  | 'corrupt-snapshot'
  | 'disk-full'
  | 'wrong-cluster'
  | 'storage-lost'
  | 'removed'
  | 'preview-data'
  | 'memory'
  | 'io'

/** A node that could not start. The message says why, and usually what to try next. */
export class StartError extends Error {
  override readonly name = 'StartError'
  /** For programs to test: unlike the message, it stays the same across versions. */
  readonly code: StartErrorCode

  constructor(code: StartErrorCode, message: Text) {
    super(plain(message))
    keepAdvice(this, { message })
    this.code = code
  }
}

shareClass(StartError, 'StartError')
