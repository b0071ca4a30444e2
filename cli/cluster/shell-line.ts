/** Parses the shell commands STATUS, MEMBERS, LEADER and CONFIG. */
import { UsageError } from '../../base/command-error.ts'
import type { ReadLine } from '../declaration.ts'
import type { Word } from '../output/words.ts'
import { alone, takeSwitch } from '../shell/arguments.ts'
import {
  changeMembers,
  changeSettings,
  memberChangeOf,
  showSettings,
  transferLeader,
} from './changes.ts'
import { showLeader, showMembers, showStatus } from './status.ts'

const TRANSFER_MS_MAX = 10_000

export const status: ReadLine = alone(showStatus)

export const members: ReadLine = (line) => {
  const given = line.words()
  const loseData = takeSwitch(given, '--lose-data')
  const { words, dryRun } = wordsOf(given)
  if (words.length === 0 && !loseData) return showMembers
  const change = memberChangeOf(words, loseData)
  return (client, view) => changeMembers(client, { change, options: { dryRun } }, view)
}

export const leader: ReadLine = (line) => {
  const [action, to = null, ...more] = line.words().map(({ text }) => text)
  if (action === undefined) return showLeader
  if (action.toUpperCase() !== 'TRANSFER' || more.length > 0) {
    throw new UsageError('LEADER takes TRANSFER and an optional member, or no arguments')
  }
  return (client, view) => transferLeader(client, { to, timeoutMs: TRANSFER_MS_MAX }, view)
}

export const config: ReadLine = (line) => {
  const { words, dryRun } = wordsOf(line.words())
  const [name, value, ...more] = words
  if (name === undefined) return (client, view) => showSettings(client, null, view)
  if (value === undefined || more.length > 0) {
    throw new UsageError('CONFIG takes a name and a value')
  }
  const change = { settings: { [name]: value }, options: { dryRun } }
  return (client, view) => changeSettings(client, change, view)
}

function wordsOf(words: Word[]): { words: string[]; dryRun: boolean } {
  const dryRun = takeSwitch(words, '--dry-run')
  return { words: words.map(({ text }) => text), dryRun }
}
