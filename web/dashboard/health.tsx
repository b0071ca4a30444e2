/** The top of each view: whether the cluster works, what is wrong, and what to run. */
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { causesIn, type Diagnosis, diagnose, type Finding } from '../../diagnosis/diagnosis.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { Command, timeText } from './elements.tsx'
import type { LiveCluster } from './live-cluster.ts'

const TONES = { healthy: 'good', degraded: 'warn', waiting: 'warn', down: 'bad' } as const
const SEVERITY_TONES = { critical: 'bad', warning: 'warn', notice: 'muted' } as const

export function Health(props: { cluster: LiveCluster; showsFindings: boolean }) {
  const status = props.cluster.status.value
  const silentSinceMs = props.cluster.silentSinceMs.value
  if (silentSinceMs !== null) {
    const summary = `since ${timeText(silentSinceMs)}. What you see below is out of date.`
    return (
      <Banner tone="bad" headline="No node answers this page" summary={summary}>
        <p>
          The cluster itself may still work. The page keeps asking. On a machine with a node, run{' '}
          <Command text="raft-p2p status" />
        </p>
      </Banner>
    )
  }
  if (status === null) return <Banner tone="muted" headline="Connecting" summary="" />
  const { health, nextFailure, findings, loss, nextStep, backupRisk } = diagnose(status)
  // A critical finding turns the banner red even while the cluster has a quorum, because data is in
  // danger.
  const isCritical = health === 'degraded' && findings[0]?.severity === 'critical'
  const isAtRisk = health === 'healthy' && backupRisk !== undefined
  const caveat = isAtRisk ? `, but ${backupRisk}` : ''
  return (
    <Banner
      tone={isCritical ? 'bad' : isAtRisk ? 'warn' : TONES[health]}
      headline={isCritical ? 'Act now' : headlineOf(health, status) + caveat}
      summary={nextFailure}
      aside={`as ${status.name} sees it`}
    >
      {props.showsFindings
        ? causesIn(findings).map((finding, at) => <Alarm key={at} finding={finding} />)
        : (health !== 'healthy' || isAtRisk) && (
            <a href="#overview">What is wrong, and what to do</a>
          )}
      {props.showsFindings && loss !== null && (
        <p>
          {loss}{' '}
          {nextStep?.command && (
            <>
              {nextStep.text}: <Command text={nextStep.command} />
            </>
          )}
        </p>
      )}
    </Banner>
  )
}

function headlineOf(health: Diagnosis['health'], status: NodeStatus): string {
  const { quorum, members, leaderId } = status
  if (status.entriesToReplay !== undefined) return 'Starting'
  const isMember = members.length > 0
  if (isMember && leaderId === null && quorum.alive < quorum.needed) return 'Quorum lost'
  const waiting = isMember ? 'Electing a leader' : 'Waiting for a cluster'
  return { healthy: 'Healthy', degraded: 'Needs attention', waiting, down: 'Writes fail' }[health]
}

function Banner(props: {
  tone: string
  headline: string
  summary: string
  aside?: string
  children?: ComponentChildren
}) {
  useEffect(() => {
    document.title = `${props.headline} · raft-p2p`
  }, [props.headline])
  return (
    <section class="card stack banner" data-tone={props.tone} aria-label="Health">
      <div class="row" role="status">
        <h2 class={props.tone}>{props.headline}</h2>
        <p class="grow">{props.summary}</p>
        <span class="muted small">{props.aside}</span>
      </div>
      {props.children}
    </section>
  )
}

function Alarm({ finding: { severity, problem, since, steps } }: { finding: Finding }) {
  return (
    <div class="alarm">
      <p>
        <span class={`tag ${SEVERITY_TONES[severity]}`}>{severity}</span> <b>{problem}</b>{' '}
        {since !== null && <span class="muted small">since {timeText(since)}</span>}
      </p>
      <ol>
        {steps.map(({ text, command }) => (
          <li key={text}>
            {command === null ? `${text}.` : `${text}: `}
            {command !== null && <Command text={command} />}
          </li>
        ))}
      </ol>
    </div>
  )
}

/**
 * Offers to poll the other members too, so that the page keeps working when the node that served it
 * fails.
 */
export function Reach({ cluster }: { cluster: LiveCluster }) {
  // Only addresses with the page's own scheme are offered, because a page from an https: address
  // cannot call http: ones.
  const addresses = cluster.unasked.value.filter((one) => one.startsWith(location.protocol))
  if (addresses.length === 0) return null
  if (!cluster.hasToken) {
    return (
      <p class="card small">
        Without a token this page can ask only its own node. To go on when that node fails, open the
        link from <Command text="raft-p2p dashboard" />
      </p>
    )
  }
  return (
    <div class="card row small">
      <p class="grow">
        To go on when its node fails, this page can also ask {addresses.join(', ')}. That sends your
        token there without encryption.
      </p>
      <button type="button" onClick={() => cluster.allow(addresses)}>
        Ask them too
      </button>
    </div>
  )
}
