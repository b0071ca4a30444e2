/**
 * Applications that count. Each increment runs once, however often the library has to send it, and
 * a read sees all that have an answer.
 */
import { RaftError } from '../../../protocol/errors.ts'
import { wrong } from '../failure.ts'
import type { AppContext } from './app-context.ts'

const AT_ONCE_MAX = 5

/** Counts a key of its own up. */
export async function countUp({ app, db, dice, count }: AppContext): Promise<void> {
  const key = `count ${app.name} ${dice.next()}`
  const counted = Array.from({ length: dice.between(1, AT_ONCE_MAX) }, async () => {
    try {
      return (await db.increment(key)).value
    } catch (error) {
      if (!(error instanceof RaftError)) throw error
      return error.maybeApplied ? 'unknown' : 'refused'
    }
  })
  const answers = await Promise.all(counted)
  const values = answers.filter((answer) => typeof answer === 'number')
  count('app: increments', answers.length)
  const possible = answers.filter((answer) => answer !== 'refused').length
  const highest = Math.max(0, ...values)
  if (new Set(values).size < values.length || highest > possible) {
    wrong('counted', `${app.name} counts ${answers.join(', ')}`)
  }
  const read = Number(await db.get(key))
  if (read < highest || read > possible) {
    wrong('counted', `${app.name} counts ${answers.join(', ')} and reads ${read}`)
  }
}
