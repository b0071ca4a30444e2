/** Parses the shell command ELECT. */
import { UsageError } from '../../base/command-error.ts'
import type { ReadLine } from '../declaration.ts'
import { textOfWord } from '../output/words.ts'
import { showElected, standForElection, watchElected } from './election.ts'

export const elect: ReadLine = (line) => {
  const first = line.word()
  const isWatched = first?.quoted === false && first.text === '--watch'
  const word = isWatched ? line.word() : first
  const name = word === null ? '' : textOfWord(word)
  if (name === '') throw new UsageError('the name of an election is missing')
  if (line.atEnd) {
    return (client, view) => (isWatched ? watchElected : showElected)(client, name, view)
  }
  if (isWatched) throw new UsageError('ELECT --watch takes one name')
  const value = line.rest()
  return (client, view) => standForElection(client, { name, value }, view)
}
