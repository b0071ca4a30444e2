/** The ports and host names that functions have claimed. */
import { UsageError } from '../../base/command-error.ts'
import type { Access } from '../host/access.ts'
import type { FunctionRecord } from '../store/record.ts'
import { functionNames, recordAt } from '../store/versions.ts'

/** The Compose file publishes the ports that follow the shared one. */
const FIRST_OWN_PORT = 7791

export async function checkAddressesAreFree(
  access: Access,
  { name, port, hosts }: Pick<FunctionRecord, 'name' | 'port' | 'hosts'>,
): Promise<void> {
  if (port === null && hosts.length === 0) return
  for (const otherName of await functionNames(access)) {
    const other = otherName === name ? null : await recordAt(access, otherName)
    const host = other?.hosts.find((one) => hosts.includes(one))
    const taken = port !== null && other?.port === port ? `port ${port}` : host
    if (taken) throw new UsageError(`${taken} belongs to the function ${otherName}: choose another`)
  }
}

/** Returns a port that no function has. */
export async function unclaimedPort(access: Access): Promise<number> {
  const names = await functionNames(access)
  const records = await Promise.all(names.map((name) => recordAt(access, name)))
  let port = FIRST_OWN_PORT
  while (records.some((one) => one?.port === port)) port++
  return port
}
