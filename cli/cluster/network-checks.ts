/**
 * The results that `doctor` prints for a node's NAT, links and round trips, if the diagnosis has no
 * finding about them.
 */
import type { NodeStatus } from '../../client/client.ts'
import { durationText } from '../../diagnosis/diagnosis.ts'
import { isMissed } from '../../diagnosis/often-away.ts'
import { linkText, natText } from '../../diagnosis/reach.ts'
import { farthestVoter } from '../../diagnosis/timeouts.ts'
import { zoneSuggestions } from '../../diagnosis/zones.ts'
import { type Check, check } from './machine-checks.ts'

export function networkChecks(status: NodeStatus): Check[] {
  const { name, network, members, electionMs } = status
  const links = members.flatMap((member) =>
    member.link === 'self' ? [] : `${member.name} ${linkText(member)}`,
  )
  const isLinked = links.length > 0 && !members.some(isMissed)
  const far = farthestVoter(status)
  const zones = zoneSuggestions(status)
  return [
    network === undefined
      ? check('nat', 'skipped', `${name} does not report this`)
      : check('nat', network.nat === 'unknown' ? 'skipped' : 'ok', natText({ name, network })),
    check(
      'links',
      isLinked ? 'ok' : 'skipped',
      links.length === 0 ? `${name} knows no other member` : `from ${name}: ${links.join(', ')}`,
    ),
    far === null || electionMs === undefined
      ? check('timeouts', 'skipped', 'no round trip to another voter is measured')
      : check(
          'timeouts',
          'ok',
          `the election timeout of ${electionMs} ms suits the longest round trip, ${durationText(far.rttMs)} to ${far.name}`,
        ),
    ...(zones.length === 0
      ? []
      : [
          check(
            'zones',
            'warning',
            'the members seem to be in different networks and have no zones, so one place may hold all copies of a file',
            ...zones,
          ),
        ]),
  ]
}
