/** Parses the shell commands STATUS, MEMBERS, LEADER and CONFIG. */
import { UsageError } from '../../base/command-error.ts'
import { settingOf } from '../../options/settings.ts'
import type { ReadLine } from '../declaration.ts'
import { alone, takeSwitch, textsOf } from '../shell/arguments.ts'
import {
  assignments,
  changeMembers,
  changeSettings,
  type MemberOperationName,
  showSettings,
  transferLeader,
} from './changes.ts'
import { showLeader, showMembers, showStatus } from './status.ts'

const TRANSFER_MS_MAX = 10_000

export const status: ReadLine = alone(showStatus)

/** `--dry-run` is accepted and changes nothing, as on the command line. */
export const listMembers: ReadLine = (line) => {
  const words = line.words()
  takeSwitch(words, '--dry-run')
  textsOf(words, { min: 0, max: 0 })
  return showMembers
}

export function changeMember(operation: MemberOperationName): ReadLine {
  return (line) => {
    const words = line.words()
    const loseData = takeSwitch(words, '--lose-data')
    const dryRun = takeSwitch(words, '--dry-run')
    if (loseData && operation !== 'remove' && operation !== 'replace')
      throw new UsageError(
        `--lose-data is for members replace and members remove, not for members ${operation}`,
      )
    const off = operation === 'away' && takeSwitch(words, '--off')
    const [id = '', standBy = null] = textsOf(words, {
      min: 1,
      max: operation === 'replace' ? 2 : 1,
    })
    const change = { operation, id, standBy, loseData, off }
    return (client, view) => changeMembers(client, { change, options: { dryRun } }, view)
  }
}

export const leader: ReadLine = alone(showLeader)

export const transfer: ReadLine = (line) => {
  const [to = null] = textsOf(line.words(), { min: 0, max: 1 })
  return (client, view) => transferLeader(client, { to, timeoutMs: TRANSFER_MS_MAX }, view)
}

export const config: ReadLine = (line) => {
  const words = line.words()
  const dryRun = takeSwitch(words, '--dry-run')
  const texts = words.map(({ text }) => text)
  // The command line's `config get` and `config set` work too. No setting has either name.
  const [action = '', ...rest] = texts
  if (/^get$/i.test(action) && rest.length <= 1) {
    const setting = rest[0] === undefined ? null : settingOf(rest[0])
    return (client, view) => showSettings(client, setting, view)
  }
  if (/^set$/i.test(action)) {
    const change = { settings: assignments(rest), options: { dryRun } }
    return (client, view) => changeSettings(client, change, view)
  }
  const [name, value, ...more] = texts
  if (name === undefined) return (client, view) => showSettings(client, null, view)
  if (value === undefined || more.length > 0) {
    throw new UsageError('CONFIG takes a name and a value')
  }
  const change = { settings: { [name]: value }, options: { dryRun } }
  return (client, view) => changeSettings(client, change, view)
}
