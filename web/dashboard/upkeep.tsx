/** The cards of the overview for a cluster that is left running: its apps, room and backups. */
import { backupText, pointsText } from '../../diagnosis/backups.ts'
import { domainText } from '../../diagnosis/domains.ts'
import { roomText } from '../../diagnosis/objects.ts'
import { zoneText } from '../../diagnosis/zones.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { Card, numberText, Table } from './elements.tsx'

export function Apps({ status }: { status: NodeStatus }) {
  const loads = status.reports?.flatMap(({ functions = [] }) => functions) ?? []
  const rows = [...new Set(loads.map(({ name }) => name))].sort().map((name) => {
    const own = loads.filter((one) => one.name === name)
    const [requests = 0, errors = 0, sumMs = 0, restarts = 0] = (
      ['requests', 'errors', 'sumMs', 'restarts'] as const
    ).map((field) => own.reduce((sum, one) => sum + one[field], 0))
    return [
      name,
      own.length,
      numberText(requests),
      numberText(errors),
      numberText(requests ? sumMs / requests : null, 'ms'),
      numberText(restarts),
    ]
  })
  return rows.length === 0 ? null : (
    <Card title="Apps" aside="since each machine's last start">
      <Table
        heads={['Name', 'Machines', 'Requests', 'Errors', 'Mean latency', 'Restarts']}
        rows={rows}
        empty={null}
      />
    </Card>
  )
}

export function Upkeep({ status }: { status: NodeStatus }) {
  const { points, backup, alerts, zones = [], domains = [] } = status
  const rows = [
    ['Room', roomText(status)],
    ...zones.map((one) => ['Zone', zoneText(status, one)]),
    ['Undo', points && pointsText(points)],
    ['Backups', backup ? backupText(backup) : 'none'],
    ['Alerts', alerts ? `to ${alerts}` : 'no webhook is set'],
    ...domains.map((one) => ['Domain', domainText(one, status.reports)]),
  ]
  return (
    <Card title="Operation">
      <Table heads={['Subject', 'State']} rows={rows.filter(([, text]) => text)} empty={null} />
    </Card>
  )
}
