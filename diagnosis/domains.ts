/** What `status` says about domains and their certificates. */
import type { DomainStatus, NodeStatus } from '../protocol/status.ts'
import { durationText, type Finding, finding, shellWord, step } from './finding.ts'

const NOTICE_MS = 7 * 24 * 3_600_000

export function domainText({ name, kind, to, isAutomatic, validForMs }: DomainStatus): string {
  const target = kind === 's3' ? 'the S3 API' : `the ${kind} ${to}`
  return `https://${name} leads to ${target}; ${validityText(validForMs)}${isAutomatic ? '' : ', and you renew it'}`
}

function validityText(ms: number | null): string {
  if (ms === null) return 'it has no certificate yet'
  return `its certificate ${ms > 0 ? `is valid for ${durationText(ms)}` : 'has expired'}`
}

export function domainFindings({
  domains = [],
  reports = [],
  leaderId,
  isDrill,
}: NodeStatus): Finding[] {
  // The domains lead to the living cluster, which also renews their certificates.
  if (isDrill) return []
  const findings = [...domains.flatMap(orphanFindings), ...domains.flatMap(certificateFindings)]
  if (domains.length === 0 || leaderId === null || reports.some((one) => one.servesHttps))
    return findings
  const steps = [step('Start the node to which the DNS records lead with --https')]
  return [
    ...findings,
    finding('https-down', { problem: 'No member that is up serves the domains.', steps }),
  ]
}

function orphanFindings({ name, kind, to, isOrphaned }: DomainStatus): Finding[] {
  if (!isOrphaned) return []
  const problem = `https://${name} leads to the ${kind} ${to}, which does not exist.`
  const steps = [
    step(`To keep the domain, ${kind === 'app' ? 'deploy' : 'create'} ${to} again`),
    step('Or stop serving it', `raft-p2p domain remove ${shellWord(name, '<name>')}`),
  ]
  return [finding('domain-orphaned', { subject: name, problem, steps })]
}

function certificateFindings({
  name,
  isAutomatic,
  validForMs,
  failure,
  retryInMs = 0,
}: DomainStatus): Finding[] {
  const [add, state] = [
    `raft-p2p domain add ${shellWord(name, '<name>')}`,
    validityText(validForMs),
  ]
  if (failure !== undefined) {
    const problem = `The order of a certificate for ${name} has failed: ${failure}. Meanwhile ${state}.`
    const steps = [
      step(`Fix the cause. The next try is in ${durationText(retryInMs)}, or at once with`, add),
    ]
    return [finding('domain-failed', { subject: name, problem, steps })]
  }
  if (isAutomatic ? (validForMs ?? 1) > 0 : (validForMs ?? 0) > NOTICE_MS) return []
  const steps = [
    isAutomatic
      ? step("Check the leader's clock")
      : step('Give it a new one', `${add} --cert <file> --key <file>`),
  ]
  return [
    finding('domain-expires', {
      subject: name,
      problem: `${name} needs a new certificate: ${state}.`,
      steps,
    }),
  ]
}
