/** A step of `npm run check`: each public admin operation has the command that its row names. */
import { commandsOf, nameOf } from '../cli/declaration.ts'
import { TABLE } from '../cli/table.ts'
import { ADMIN_TABLE, fieldsOf, PUBLIC_NAMES } from '../protocol/admin/table.ts'

const commands = new Map(TABLE.flatMap(commandsOf).map((one) => [nameOf(one), one]))

for (const name of PUBLIC_NAMES) {
  const row = ADMIN_TABLE[name]
  const flags = commands.get(`${row.command}`)?.flags
  // A transfer of leadership loses nothing, and only the dashboard tries one first.
  const needsDryRun = 'dryRun' in fieldsOf(row) && name !== 'leader.transfer'
  if (flags !== undefined && (!needsDryRun || 'dry-run' in flags)) continue
  const lack = flags === undefined ? 'no commands.ts declares it' : 'that has no --dry-run'
  console.error(`the operation ${name} needs the command "${row.command}", but ${lack}`)
  process.exitCode = 1
}
