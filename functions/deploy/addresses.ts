/** The ports and host names that functions have claimed. */
import { UsageError } from '../../base/command-error.ts'
import type { Access } from '../../hosting/access.ts'
import { hostsOf } from '../host/presence.ts'
import type { FunctionRecord } from '../store/record.ts'
import { functionNames, recordAt } from '../store/versions.ts'

/** The Compose file publishes the ports that follow the shared one. */
const FIRST_OWN_PORT = 7791

export async function checkAddressesAreFree(
  access: Access,
  record: Pick<FunctionRecord, 'name' | 'port' | 'hosts' | 'bindings'>,
): Promise<void> {
  const { name, hosts } = record
  const ports = portsOf(record)
  if (ports.length === 0 && hosts.length === 0) return
  for (const otherName of await functionNames(access)) {
    const other = otherName === name ? null : await recordAt(access, otherName)
    const host = other?.hosts.find((one) => hosts.includes(one))
    const port = other && portsOf(other).find((one) => ports.includes(one))
    const taken = port ? `port ${port}` : host
    if (taken) throw new UsageError(`${taken} belongs to the function ${otherName}: choose another`)
  }
}

function portsOf({ port, bindings }: Pick<FunctionRecord, 'port' | 'bindings'>): number[] {
  return bindings.project?.ports.map(({ listen }) => listen) ?? (port === null ? [] : [port])
}

/** Returns a port that is neither a function's own nor the shared port of a host. */
export async function unclaimedPort(access: Access): Promise<number> {
  const [names, hosts] = await Promise.all([functionNames(access), hostsOf(access)])
  const records = await Promise.all(names.map((name) => recordAt(access, name)))
  const taken = [
    ...records.flatMap((one) => (one ? portsOf(one) : [])),
    ...hosts.map(({ url }) => Number(/:(\d+)$/.exec(url)?.[1])),
  ]
  let port = FIRST_OWN_PORT
  while (taken.includes(port)) port++
  return port
}

/** Returns the addresses at which a function sees its paths without a prefix. */
export async function rootUrls(access: Access, name: string): Promise<string[]> {
  const urls = (await hostsOf(access)).flatMap(({ functions }) => functions?.[name]?.urls ?? [])
  return [...new Set(urls)].filter((url) => !url.includes('/fn/'))
}
