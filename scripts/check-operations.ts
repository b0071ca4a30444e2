/**
 * A step of `npm run check`: each admin operation is in the table, and has a handler and the
 * command that its row names. The type checker covers only the groups that already have typed
 * handlers.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { commandsOf, nameOf } from '../cli/declaration.ts'
import { TABLE } from '../cli/table.ts'
import type { Rows } from '../protocol/admin/row.ts'
import { ADMIN_TABLE, fieldsOf, isOperationName, PUBLIC_NAMES } from '../protocol/admin/table.ts'

const ROOT = new URL('../', import.meta.url)
const FOLDER = new URL('protocol/admin/', ROOT)
/** A group of rows, with the comment before it. */
const GROUP = /(\/\*\*(?:(?!\*\/).)*\*\/\n)?export const (\w+_OPERATIONS)\b/gs

function fail(message: string): void {
  console.error(message)
  process.exitCode = 1
}

function checkGroup(group: string, rows: Rows, comment: string): void {
  const path = /[\w/-]+\.ts\b/.exec(comment)?.[0]
  if (path === undefined || !existsSync(new URL(path, ROOT)))
    return fail(`the comment on ${group} must name the file of its handlers, but names none`)
  const code = readFileSync(new URL(path, ROOT), 'utf8')
  for (const [name, { filesType = name }] of Object.entries(rows)) {
    if (!isOperationName(name))
      fail(`the operation ${name} must be in protocol/admin/table.ts, but ${group} is not`)
    const handler = new RegExp(`'${filesType}'|^ +(async )?${filesType}[(:]`, 'm')
    if (!handler.test(code)) fail(`the operation ${name} needs a handler in ${path}, but has none`)
  }
}

for (const file of readdirSync(FOLDER)) {
  const url = new URL(file, FOLDER)
  const groups: Record<string, Rows> = await import(url.href)
  for (const [, comment = '', group = ''] of readFileSync(url, 'utf8').matchAll(GROUP))
    checkGroup(group, groups[group] ?? {}, comment)
}

const commands = new Map(TABLE.flatMap(commandsOf).map((one) => [nameOf(one), one]))

for (const name of PUBLIC_NAMES) {
  const row = ADMIN_TABLE[name]
  const flags = commands.get(`${row.command}`)?.flags
  // A transfer of leadership loses nothing, and only the dashboard tries one first.
  const needsDryRun = 'dryRun' in fieldsOf(row) && name !== 'leader.transfer'
  if (flags !== undefined && (!needsDryRun || 'dry-run' in flags)) continue
  const lack = flags === undefined ? 'no commands.ts declares it' : 'that has no --dry-run'
  fail(`the operation ${name} needs the command "${row.command}", but ${lack}`)
}
