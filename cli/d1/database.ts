/** Finds the database that a command means, and sends it requests. */

import { type Access, accessOf } from '../../functions/host/access.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import {
  askDatabase,
  type Database,
  type DatabaseRequest,
} from '../../functions/workerd/database-requests.ts'
import { pastable } from '../../options/data-flag.ts'
import { CommandError, type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'
import { withFiles } from '../objects/requests.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import { pointBefore } from '../undo/safety-point.ts'

const LONG_CHARS = 1_000_000

export type Ask = (request: DatabaseRequest) => Promise<Buffer>

/**
 * `wanted` is a database's name or binding. With a null `owner` it may belong to any function.
 * `secure` takes a restore point, if the cluster has them turned on.
 */
export function withDatabase<T>(
  invocation: Invocation,
  verb: 'execute' | 'export' | 'migrate',
  wanted: string,
  owner: string | null,
  work: (ask: Ask, secure: (what: string) => Promise<void>) => Promise<T>,
): Promise<T> {
  return withFiles(invocation, 'admin', async (client, view) => {
    const access = await accessOf(client)
    const database = await lookUp(access, wanted, owner, commandsOf(invocation, verb))
    const ask: Ask = (request) => {
      const total = 'sql' in request ? request.sql.length : null
      const send = (advance?: Advance): Promise<Buffer> =>
        askDatabase(access, database, request, timeoutOf(invocation), advance)
      const isLong = request.type === 'export' || (total ?? 0) > LONG_CHARS
      return isLong
        ? withProgress(invocation, { label: database.database, unit: 'bytes', total }, send)
        : send()
    }
    return work(ask, async (what) => {
      if (switchFlag(invocation, 'without-point')) return
      for (const line of await pointBefore(client, what, database.name))
        if (view.isTerminal) view.remark(line)
    })
  })
}

/** Returns the arguments of `deploy`, and this command without its cluster flags. */
function commandsOf(invocation: Invocation, verb: string): [project: string, command: string] {
  const flags = (...names: string[]): string[] =>
    names.flatMap((name) => {
      const value = textFlag(invocation, name)
      return value === null ? [] : [`--${name}`, value]
    })
  const { args } = invocation
  const environment = flags('env')
  const project = [
    ...flags('function').slice(1),
    (verb === 'migrate' && args[0]) || '.',
    ...environment,
  ]
  const command = [
    'd1',
    verb,
    ...args,
    ...flags('file', 'command', 'database', 'function'),
    ...environment,
  ]
  return [project.map(pastable).join(' '), command.map(pastable).join(' ')]
}

async function lookUp(
  access: Access,
  wanted: string,
  owner: string | null,
  [project, command]: [string, string],
): Promise<Database> {
  const all: (Database & { readonly binding: string })[] = []
  for (const name of owner === null ? await functionNames(access) : [owner]) {
    const env = (await recordAt(access, name))?.bindings.workerd?.env ?? {}
    for (const [binding, one] of Object.entries(env)) {
      if (one.type === 'd1') all.push({ name, binding, database: one.database })
    }
  }
  const matches = [
    ...all.filter((one) => one.database === wanted),
    ...all.filter((one) => one.binding === wanted),
  ]
  const owners = [...new Set(matches.map(({ name }) => name))]
  if (owners.length > 1)
    throw new UsageError(
      `the functions ${owners.join(', ')} each have a database ${wanted}: choose one with --function`,
    )
  if (matches[0] !== undefined) return matches[0]
  throw new CommandError(
    'not-found',
    `no deployed function ${owner === null ? '' : `named ${owner} `}has the database ${wanted}`,
    [
      ...(all.length === 0
        ? []
        : [`There is: ${all.map(({ name, database }) => `${database} of ${name}`).join(', ')}`]),
      'Deploy the project first, which creates its databases. Then run this again:',
      `  raft-p2p deploy ${project}`,
      `  raft-p2p ${command}`,
    ].join('\n'),
  )
}
