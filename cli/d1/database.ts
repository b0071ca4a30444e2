/** Finds the database that a `d1` command refers to, and sends requests to it. */

import { advice, joined, onCluster } from '../../base/pure/advice.ts'
import { pointBefore } from '../../client/admin/safety-point.ts'
import { sharingWarnings } from '../../functions/deploy/database-ids.ts'
import { othersOf, usesOf } from '../../functions/deploy/shared-data.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { prefixOfStore } from '../../functions/workerd/data-paths.ts'
import {
  askDatabase,
  type Database,
  type DatabaseRequest,
} from '../../functions/workerd/database-requests.ts'
import { type Access, accessOf } from '../../hosting/access.ts'
import { pastable } from '../../options/data-flag.ts'
import {
  CommandError,
  type Invocation,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'
import type { ObjectPath } from '../objects/paths.ts'
import { withFiles } from '../objects/requests.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import { type ProjectDatabase, projectDatabase } from './project.ts'

const LONG_CHARS = 1_000_000

export type Ask = (request: DatabaseRequest) => Promise<Buffer>

export interface Found extends Database {
  readonly access: Access
  /** The database's folder in the bucket of the app that owns it. */
  readonly path: ObjectPath
  readonly ask: Ask
  /** Takes a restore point, if the cluster has them turned on. */
  readonly secure: (what: string) => Promise<void>
}

/** `wanted` is a database's name or binding. With a null `owner` it may belong to any function. */
export function withDatabase<T>(
  invocation: Invocation,
  verb: 'execute' | 'export' | 'migrate' | 'vacuum',
  wanted: string,
  owner: string | null,
  work: (found: Found) => Promise<T>,
): Promise<T> {
  return withFiles(invocation, 'admin', async (client, view) => {
    const access = await accessOf(client)
    const here = owner === null && verb !== 'migrate' ? projectDatabase(wanted) : null
    const database = await lookUp(access, { wanted, owner, here }, commandsOf(invocation, verb))
    if (here && here.database !== database.declared)
      warn(
        invocation.io,
        `this folder declares the database ${here.database}, but the command uses ${database.database} of ${database.name}, the only one that is deployed as ${wanted}`,
      )
    if (verb !== 'export') await nameOthers(invocation, access, database)
    const ask: Ask = (request) => {
      const total = 'sql' in request ? request.sql.length : 0
      const send = (advance?: Advance): Promise<Buffer> =>
        askDatabase(access, database, request, timeoutOf(invocation), advance)
      return total > LONG_CHARS
        ? withProgress(invocation, { label: database.database, unit: 'bytes', total }, send)
        : send()
    }
    const secure: Found['secure'] = async (what) => {
      if (switchFlag(invocation, 'without-point')) return
      for (const line of await pointBefore(client, what, database.name))
        if (view.isTerminal) view.remark(line)
    }
    const path = {
      bucket: bucketOf(database.name),
      key: prefixOfStore({ type: 'd1', ...database }),
    }
    return work({ ...database, access, path, ask, secure })
  })
}

/** Warns if several apps share the database, because a change then affects all of them. */
async function nameOthers(
  { io }: Invocation,
  access: Access,
  { name, database }: Database,
): Promise<void> {
  const others = await othersOf(access, name)
  const users = others.filter((one) =>
    usesOf(name, [one]).some(({ kept }) => kept.type === 'd1' && kept.database === database),
  )
  if (users.length === 0) return
  const names = [name, ...users.map((one) => one.name)].join(', ')
  warn(io, `the database ${database} is shared, so this command affects each of: ${names}`)
  const owningApp = await recordAt(access, name)
  for (const text of owningApp ? sharingWarnings(owningApp, users) : []) warn(io, text)
}

/**
 * Builds two parts of a hint: the arguments with which `deploy` deploys this project, and the
 * current command without its cluster flags.
 */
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

interface Query {
  readonly wanted: string
  readonly owner: string | null
  readonly here: ProjectDatabase | null
}

type Match = Database & Readonly<Record<'user' | 'binding' | 'declared', string>>

async function lookUp(
  access: Access,
  { wanted, owner, here }: Query,
  [project, command]: [string, string],
): Promise<Match> {
  const all: Match[] = []
  for (const name of owner === null ? await functionNames(access) : [owner]) {
    const env = (await recordAt(access, name))?.bindings.workerd?.env ?? {}
    for (const [binding, one] of Object.entries(env)) {
      const { keeper, kept, declared } =
        one.type === 'shared' ? one : { keeper: name, kept: one, declared: one }
      if (kept.type === 'd1' && declared.type === 'd1')
        all.push({
          name: keeper,
          database: kept.database,
          user: name,
          binding,
          declared: declared.database,
        })
    }
  }
  const matches = [
    ...all.filter((one) => one.declared === wanted),
    ...all.filter((one) => one.binding === wanted),
  ]
  // Keep one match for each app. A match by database name wins over a match by binding.
  const ofEach = matches.filter((one) => one === matches.find(({ user }) => user === one.user))
  // Prefer the database that the project in the current folder declares. The project may be
  // deployed under another name, so a match of the database's name alone is the second choice.
  const alike = ofEach.filter(({ declared }) => declared === here?.database)
  const ofProject = alike.filter(({ user }) => user === here?.project)
  const firsts = [ofProject, alike].find(({ length }) => length > 0) ?? ofEach
  if (new Set(firsts.map(({ name, database }) => `${name}/${database}`)).size > 1)
    throw new UsageError(
      `the functions ${firsts.map(({ user }) => user).join(', ')} each have a database ${wanted}: choose one with --function`,
    )
  if (firsts[0] !== undefined) return firsts[0]
  // The user may have given an app's name in place of a database's. That needs its own error,
  // because the general hint below would deploy the project's default environment, which may be
  // another app.
  const own = [...new Set(all.filter(({ user }) => user === wanted).map((one) => one.declared))]
  if (own.length > 0)
    throw new CommandError(
      'not-found',
      `a database is required, but ${wanted} is a function`,
      `Name its database, ${own.join(' or ')}, and add --function ${pastable(wanted)}`,
    )
  throw new CommandError(
    'not-found',
    `no deployed function ${owner === null ? '' : `named ${owner} `}has the database ${wanted}`,
    joined(
      [
        ...(all.length === 0
          ? []
          : [
              `There is: ${[...new Set(all.map(({ name, database }) => `${database} of ${name}`))].join(', ')}`,
            ]),
        'Deploy the project first, which creates its databases. Then run this again:',
        advice`  ${onCluster(`deploy ${project}`)}`,
        advice`  ${onCluster(command)}`,
      ],
      '\n',
    ),
  )
}
