/** What the declarations of all commands must have in common. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { commandsOf, type Entry, nameOf, wordOf } from '../../../cli/declaration.ts'
import { flagName, flagSections } from '../../../cli/flags.ts'
import { NEVER_SUGGESTED } from '../../../cli/help/unknown.ts'
import { SHELL_COMMANDS, nameOf as shellNameOf } from '../../../cli/shell/dispatch.ts'
import { PASSED_COMMANDS } from '../../../cli/shell/table.ts'
import { TABLE } from '../../../cli/table.ts'
import { OPERATIONS, QUERIES } from '../../../protocol/kv/operation-table.ts'

const COMMANDS = TABLE.flatMap(commandsOf)

const declarations = suite('declarations of commands')

function isInShell(entry: Entry): boolean {
  return [entry, ...commandsOf(entry)].some(({ shell }) => shell !== undefined)
}

declarations('each operation and query has a command, also in the shell', () => {
  const reached = new Set<string>(
    TABLE.filter(isInShell)
      .flatMap(commandsOf)
      .flatMap(({ operations = [] }) => operations),
  )
  const missing = Object.keys({ ...OPERATIONS, ...QUERIES }).filter((type) => !reached.has(type))
  const remedy = `cli/keys/commands.ts needs a command with ${missing.join(', ')} in its operations`
  assert.equal(missing, [], remedy)
})

declarations('the shell has each command that says so, under the name of the command line', () => {
  const names = SHELL_COMMANDS.map(shellNameOf)
  for (const entry of TABLE) {
    const isOffered = isInShell(entry) || PASSED_COMMANDS.includes(entry)
    assert.is(names.includes(nameOf(entry).toUpperCase()), isOffered, entry.usage)
  }
  for (const spec of COMMANDS.filter(({ shell }) => shell !== undefined))
    assert.ok(spec.shell?.usage.startsWith(nameOf(spec).toUpperCase()), spec.usage)
})

declarations('no name or alias is taken twice', () => {
  const wordsIn = (entries: readonly Entry[]) =>
    entries.flatMap((one) => [wordOf(one), one.alias ?? []].flat())
  for (const names of [
    wordsIn(TABLE),
    ...TABLE.map(({ actions = [] }) => [...wordsIn(actions), 'help']),
    SHELL_COMMANDS.flatMap((command) => [shellNameOf(command), ...(command.aliases ?? [])]),
  ])
    assert.equal(names, [...new Set(names)])
})

declarations('each action is declared as one, under the name of its command', () => {
  for (const entry of TABLE) {
    const { usage, actions = [] } = entry
    assert.is(nameOf(entry), wordOf(entry), `${usage} belongs in the actions of its command`)
    for (const action of actions) assert.is(nameOf(action), `${nameOf(entry)} ${wordOf(action)}`)
    const defaults = actions.filter(({ isDefault }) => isDefault)
    assert.ok(defaults.length <= 1 && !defaults[0]?.usage.includes('<'), `the default of ${usage}`)
  }
  for (const spec of COMMANDS) {
    for (const form of [spec.usage, ...Object.keys(spec.forms ?? {})])
      assert.not.match(
        form.replace(nameOf(spec), ''),
        /^ ([a-z]|.action\b)/,
        `${form} is an action`,
      )
  }
})

declarations('a flag takes a value in all actions of a command, or in none', () => {
  // A flag may stand before the action, where its value must be told from the action.
  for (const entry of TABLE) {
    const flags = commandsOf(entry).flatMap((spec) => Object.keys(spec.flags))
    const both = flags.filter((flag) => flag !== flagName(flag) && flags.includes(flagName(flag)))
    assert.equal(both, [], entry.usage)
  }
})

declarations('each flag of join stands under one heading', () => {
  const join = COMMANDS.find((spec) => nameOf(spec) === 'join')
  assert.ok(join?.flagHeadings)
  assert.equal(flagSections(join).at(-1), ['Options', []])
  assert.equal(
    Object.values(join.flagHeadings).flat().sort(),
    Object.keys(join.flags).map(flagName).sort(),
  )
})

declarations('each command that destroys something has --dry-run', () => {
  // An acknowledgement only ends a finding, what is stopped starts again, and `bench` removes only
  // its own keys.
  const harmless = ['functions stop', 'points acknowledge', 'stop', 'bench']
  const lacking = COMMANDS.filter((spec) => {
    const flags = Object.keys(spec.flags).map(flagName)
    const destroys =
      [wordOf(spec), nameOf(spec)].some((one) => NEVER_SUGGESTED.has(one)) ||
      ['yes', 'confirm'].some((one) => flags.includes(one)) ||
      /\b(remove|delete|erase|forget|overwrit|for good)/.test(spec.help)
    return destroys && !flags.includes('dry-run') && !spec.usage.startsWith('cheat')
  })
  assert.equal(lacking.map(nameOf), harmless, 'declare DESTRUCTIVE, and call mayProceed')
})

declarations.run()
