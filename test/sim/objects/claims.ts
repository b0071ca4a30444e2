/** Compares what `status` says about zones and disks with the disks and logs themselves. */
import { healthOf } from '../../../objects/health.ts'
import { wrong } from '../failure.ts'
import type { ObjectNode } from './object-node.ts'
import type { Server, Site } from './site.ts'

/** Returns the status of a node that has the newest catalog, or null. */
export function statusOf({ oracle }: Site, { host, process: { runtime } }: ObjectNode) {
  const replica = runtime?.replica
  const catalog = replica?.keyHistory?.catalog
  if (!runtime || !catalog || replica.isMidEntry || replica.raft.log.appliedIndex !== oracle.index)
    return null
  const status = runtime.status()
  return { ...status, ...healthOf(host, catalog, status) }
}

export function zoneOf({ oracle }: Site, { name }: Pick<Server, 'name'>): string {
  return oracle.catalog?.member(oracle.idOf(name)).zone ?? ''
}

/** The log of a machine that is down or starting cannot be seen, and is given the benefit. */
export function hasSynced({ node }: Server, index: number): boolean {
  return (node?.process.runtime?.replica?.raft.log.stableIndex ?? index) >= index
}

export function checkClaims(site: Site): void {
  const { oracle, servers, world } = site
  const status = site.nodes.map((node) => statusOf(site, node)).findLast((one) => one !== null)
  if (!status?.objects) return
  const { chunks } = oracle
  const away = oracle.members.flatMap(({ name, isOftenAway }) => (isOftenAway ? name : []))
  const working = servers.filter(
    ({ name }) => !away.includes(name) && !oracle.catalog?.member(oracle.idOf(name)).fault,
  )
  for (const { name, path } of chunks) {
    if (working.filter((one) => one.disk.has(path)).length < status.objects.fewestCopies)
      wrong('status', `${name} has fewer than ${status.objects.fewestCopies} copies`)
  }
  for (const { name: zone, dataSurvives, quorumSurvives } of status.zones ?? []) {
    const isOutside = (one: Pick<Server, 'name'>): boolean => zoneOf(site, one) !== zone
    const voters = status.members.filter(({ role }) => role === 'voter')
    if (quorumSurvives && voters.filter(isOutside).length <= voters.length / 2)
      wrong('status', `the quorum does not survive the loss of zone ${zone}`)
    world.count(`the loss of a zone is called ${dataSurvives ? 'safe' : 'unsafe'}`)
    if (!dataSurvives) continue
    const lost = chunks.find(
      ({ path }) => !working.some((one) => isOutside(one) && one.disk.has(path)),
    )
    if (lost !== undefined) wrong('status', `${lost.name} is only in zone ${zone}`)
    if (!servers.some((one) => isOutside(one) && hasSynced(one, status.appliedIndex)))
      wrong('status', `entry ${status.appliedIndex} is only in zone ${zone}`)
  }
}

/** Returns what a healed cluster has still to spread over its zones, or null. */
export function unspread(site: Site): string | null {
  const { oracle, servers, leader } = site
  const status = leader?.node && statusOf(site, leader.node)
  if (!status) return 'no leader has the newest catalog'
  const failed = status.objects?.disks.find(({ fault }) => fault)
  if (failed !== undefined) return `member ${failed.memberId} still reports ${failed.fault}`
  const zonesOf = (some: readonly Pick<Server, 'name'>[]): number =>
    new Set(some.flatMap((one) => zoneOf(site, one) || [])).size
  const zones = Math.min(3, zonesOf(servers))
  if (zones < 2) return null
  const narrow = oracle.chunks.find(
    (chunk) => zonesOf(oracle.holdersOf(chunk).map((name) => ({ name }))) < zones,
  )
  if (narrow !== undefined) return `${narrow.name} is not in ${zones} zones`
  const voters = status.members.filter(({ role }) => role === 'voter')
  if (voters.length >= 3 && voters.every((one) => zoneOf(site, one)) && zonesOf(voters) < zones)
    return `the voters are not in ${zones} zones`
  return status.zones?.every(({ dataSurvives }) => dataSurvives) ? null : 'a zone is called unsafe'
}
