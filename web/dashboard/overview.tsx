/** The first view: the ring, the figures of the log, what has happened, and the charts. */
import type { MemberStatus, NodeStatus } from '../../client/status.ts'
import { Ring, type RingLink, type RingNode } from '../ring.tsx'
import { Chart, type Line } from './chart.tsx'
import { bytesText, Card, numberText, Scroller, timeText } from './elements.tsx'
import type { LiveCluster } from './live-cluster.ts'
import { MemberTable } from './members.tsx'
import { leaderName, membersByName } from './statuses.ts'

const CHARTS: Readonly<Record<string, readonly Line[]>> = {
  'Requests a second': [
    { label: 'writes', field: 'writes' },
    { label: 'reads', field: 'reads' },
  ],
  'Commit, ms': [
    { label: 'mean', field: 'commitMeanMs' },
    { label: 'p99', field: 'commitP99Ms' },
  ],
  'Fsync, ms': [
    { label: 'mean', field: 'fsyncMeanMs' },
    { label: 'p99', field: 'fsyncP99Ms' },
  ],
}

export function Overview({ cluster, status }: { cluster: LiveCluster; status: NodeStatus }) {
  const statuses = cluster.statuses.value
  const nodes = membersByName(status).map((member) => ringNode(member, cluster))
  if (nodes.length === 0) nodes.push({ id: '', name: status.name, role: status.role, term: null })
  return (
    <>
      <div class="columns">
        <Card title="Cluster" aside={status.clusterId?.slice(0, 8)}>
          <Ring nodes={nodes} links={ringLinks(statuses)} />
        </Card>
        <div class="stack beside-ring">
          <section class="card stack" aria-label="Log and members">
            <Figures status={status} />
            <MemberTable status={status} />
          </section>
          <Card title="Events" aside="since this page was opened">
            <Scroller>
              <ul class="events">
                {cluster.events.value.map(({ atMs, text }) => (
                  <li key={`${atMs} ${text}`}>
                    <time class="muted">{timeText(atMs)}</time> {text}
                  </li>
                ))}
              </ul>
            </Scroller>
          </Card>
        </div>
      </div>
      <div class="charts">
        {Object.entries(CHARTS).map(([title, lines]) => (
          <Card key={title} title={title} aside={`at ${statuses.length} of ${nodes.length} nodes`}>
            <Chart lines={lines} points={cluster.points.value} />
          </Card>
        ))}
      </div>
    </>
  )
}

function Figures({ status }: { status: NodeStatus }) {
  const { state } = status
  const figures = {
    Leader: leaderName(status) ?? 'none',
    Term: numberText(status.term),
    Committed: numberText(status.commitIndex),
    State: state === null ? '–' : `${bytesText(state.bytes)} of ${bytesText(state.bytesMax)}`,
  }
  return (
    <dl class="figures row spread">
      {Object.entries(figures).map(([name, value]) => (
        <div key={name}>
          <dt class="muted small">{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

/** A node that answers the page tells its own role and term. */
function ringNode(member: MemberStatus, cluster: LiveCluster): RingNode {
  const { memberId, name, lag, link, isLeader } = member
  const own = cluster.statuses.value.find((status) => status.memberId === memberId)
  const linked = isLeader ? 'leader' : member.role === 'voter' ? 'follower' : 'learner'
  const role = own?.role ?? (link === 'down' ? 'down' : linked)
  const isSilent = role !== 'down' && cluster.isSilent(member.nodeId)
  const note = isSilent ? 'silent' : lag ? `lag ${numberText(lag)}` : null
  return { id: String(memberId), name, role, term: own?.term ?? null, note }
}

/** A link is down when one of its ends says so. It has no line when neither end answers. */
function ringLinks(statuses: readonly NodeStatus[]): RingLink[] {
  const links = new Map<string, RingLink>()
  for (const status of statuses) {
    for (const { memberId, link } of status.members) {
      const [from, to] = [String(status.memberId), String(memberId)]
      const pair = [from, to].sort().join()
      if (link === 'self' || links.get(pair)?.state === 'down') continue
      links.set(pair, { from, to, state: link === 'down' ? 'down' : 'up' })
    }
  }
  return [...links.values()]
}
