/** The refusal of containers in a cluster whose topic is a phrase. */
import { advice, locally } from '../../base/pure/advice.ts'
import { CommandError } from '../command.ts'

export function guessableTopic(): CommandError {
  return new CommandError(
    'unsafe',
    'containers need a topic that cannot be guessed, because they give this machine to whoever knows it, but this cluster has a phrase',
    advice`Restore a backup of the cluster under a random topic, which this makes: ${locally('topic')}`,
  )
}
