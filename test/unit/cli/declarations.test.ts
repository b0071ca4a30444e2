/** What the declarations of all commands must have in common. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nameOf, SHELL_COMMANDS } from '../../../cli/shell/dispatch.ts'
import { PASSED_COMMANDS } from '../../../cli/shell/table.ts'
import { COMMANDS } from '../../../cli/table.ts'
import { OPERATIONS, QUERIES } from '../../../protocol/kv/operation-table.ts'

const declarations = suite('declarations of commands')

declarations('each operation and query has a command, also in the shell', () => {
  const reached = new Set<string>(
    COMMANDS.flatMap(({ operations = [], shell }) => (shell === undefined ? [] : operations)),
  )
  const missing = Object.keys({ ...OPERATIONS, ...QUERIES }).filter((type) => !reached.has(type))
  const remedy = `cli/keys/commands.ts needs a command with ${missing.join(', ')} in its operations`
  assert.equal(missing, [], remedy)
})

declarations('the shell has each command that says so, under the name of the command line', () => {
  const names = SHELL_COMMANDS.map(nameOf)
  for (const { usage, shell } of COMMANDS) {
    const name = usage.replace(/ .*/, '').toUpperCase()
    assert.is(
      names.includes(name),
      shell !== undefined || PASSED_COMMANDS.some((one) => one.usage === usage),
      usage,
    )
  }
})

declarations('no name or alias is taken twice', () => {
  const names = [
    ...COMMANDS.flatMap(({ usage, alias }) => [usage.replace(/ [<[].*/, ''), alias ?? []].flat()),
    ...SHELL_COMMANDS.flatMap((command) => [nameOf(command), ...(command.aliases ?? [])]),
  ]
  assert.equal(names, [...new Set(names)])
})

declarations.run()
