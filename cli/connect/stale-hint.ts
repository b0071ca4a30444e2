/** The hint of the commands that have `--stale`. */
import { advice, messageIn, onCluster } from '../../base/pure/advice.ts'
import { CommandError, failureOf, type Run, switchFlag } from '../command.ts'

const HINT = advice`To read what this member has, add --stale. See which members are missing with: ${onCluster('status')}`

/** Wraps a command so that its error suggests `--stale` if it fails for lack of a leader. */
export function suggestingStale(run: Run): Run {
  return async (invocation) => {
    try {
      return await run(invocation)
    } catch (error) {
      const { code, retriable } = failureOf(error)
      if (code !== 'no-leader' || switchFlag(invocation, 'stale')) throw error
      throw Object.assign(new CommandError(code, messageIn(error), HINT), { retriable })
    }
  }
}
