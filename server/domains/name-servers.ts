/**
 * Looks a challenge's record up at the authoritative name servers. The machine's own resolver is
 * used only to find those servers, because it would cache the record's absence. All names end with
 * a dot.
 */
import { Resolver } from 'node:dns/promises'

const CNAMES_MAX = 10

function resolverOf(addresses?: readonly string[]): Resolver {
  const resolver = new Resolver({ timeout: 1500, tries: 2 })
  if (addresses !== undefined) resolver.setServers(addresses)
  return resolver
}

/** Returns no records if the server denies the name, and null if it gives no usable answer. */
function recordsOf<T>(query: Promise<T[]>): Promise<T[] | null> {
  return query.catch(({ code }) => (code === 'ENOTFOUND' || code === 'ENODATA' ? [] : null))
}

function parentOf(name: string): string {
  return name.slice(name.indexOf('.') + 1)
}

/** Returns one resolver for each name server of the zone that holds this name. */
export async function nameServersOf(name: string): Promise<Resolver[]> {
  const own = resolverOf()
  // The search stops below the top-level domain, whose servers would only refer to others.
  for (let zone = name; parentOf(zone) !== ''; zone = parentOf(zone)) {
    const hosts = await recordsOf(own.resolveNs(zone))
    // An alias (CNAME) is skipped, because a resolver would answer with the name servers of its
    // target.
    if (!hosts?.length || (await recordsOf(own.resolveCname(zone)))?.length) continue
    const addresses = await Promise.all(
      hosts.map(async (host) =>
        (await Promise.all([own.resolve4(host), own.resolve6(host)].map(recordsOf))).flatMap(
          (found) => found ?? [],
        ),
      ),
    )
    return addresses.filter(({ length }) => length > 0).map(resolverOf)
  }
  return []
}

/** Returns the end of the name's chain of CNAME records. */
export async function canonicalName(start: string): Promise<string> {
  for (let name = start, hops = 0; hops <= CNAMES_MAX; hops++) {
    let targets: string[] | null = null
    for (const server of [...(await nameServersOf(parentOf(name))), resolverOf()])
      targets ??= await recordsOf(server.resolveCname(name))
    if (!targets?.[0]) return name
    name = targets[0].toLowerCase().replace(/\.?$/, '.')
    // The name is validated because it becomes an argument of the hook, which may be a shell
    // script.
    if (!/^\w[\w.-]*$/.test(name))
      throw new Error(`the CNAME of ${start} must be a host name, but is ${JSON.stringify(name)}`)
  }
  throw new Error(`the CNAME records of ${start} must end within ${CNAMES_MAX} steps, but do not`)
}

/** Whether all servers that answer have the value. Returns null if none answers. */
export async function haveRecord(
  servers: readonly Resolver[],
  name: string,
  value: string,
): Promise<boolean | null> {
  const all = await Promise.all(servers.map((one) => recordsOf(one.resolveTxt(name))))
  const answers = all.filter((one) => one !== null)
  return answers.length === 0
    ? null
    : answers.every((records) => records.some((one) => one.join('') === value))
}
