/** A function's own port and host names, as `deploy` and `dev` take them. */
import { hostNameIn } from '../../functions/build/names.ts'
import type { Access } from '../../functions/host/access.ts'
import type { FunctionRecord } from '../../functions/store/record.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { UsageError } from '../command.ts'

export function hostsOfFlag(text: string): string[] {
  const names = text.split(',').map((one) => {
    const name = hostNameIn(one.trim())
    if (name !== null) return name
    throw new UsageError(
      `--host takes names such as app.example.com, without a port or *, not "${one}"`,
    )
  })
  return [...new Set(names)]
}

export function portOfFlag(text: string, lowest: 0 | 1): number {
  if (/^\d+$/.test(text) && Number(text) >= lowest && Number(text) <= 65_535) return Number(text)
  throw new UsageError(`--port takes a number from ${lowest} to 65535, not "${text}"`)
}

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
