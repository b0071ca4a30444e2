/** Finds the database that a command means, and sends it requests. */
import { type Access, accessOf } from '../../functions/host/access.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import {
  askDatabase,
  type Database,
  type DatabaseRequest,
} from '../../functions/workerd/database-requests.ts'
import { CommandError, type Invocation, UsageError } from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'
import { withFiles } from '../objects/requests.ts'

export type Ask = (request: DatabaseRequest) => Promise<Buffer>

/** `wanted` is a database's name or binding. With a null `owner` it may belong to any function. */
export function withDatabase<T>(
  invocation: Invocation,
  wanted: string,
  owner: string | null,
  work: (ask: Ask) => Promise<T>,
): Promise<T> {
  return withFiles(invocation, 'admin', async (client) => {
    const access = await accessOf(client)
    const database = await lookUp(access, wanted, owner)
    return work((request) => askDatabase(access, database, request, timeoutOf(invocation)))
  })
}

async function lookUp(access: Access, wanted: string, owner: string | null): Promise<Database> {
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
    all.length === 0
      ? 'Deploy the project first'
      : `There is: ${all.map(({ name, database }) => `${database} of ${name}`).join(', ')}`,
  )
}
