/** Checks that no other function has the port or a host name of a new version. */
import { UsageError } from '../../base/command-error.ts'
import type { Access } from '../host/access.ts'
import type { FunctionRecord } from '../store/record.ts'
import { functionNames, recordAt } from '../store/versions.ts'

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
