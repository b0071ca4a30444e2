/** The card of the overview for a cluster that is left running: its room and backups. */
import { backupText, pointsText } from '../../diagnosis/backups.ts'
import { domainText } from '../../diagnosis/domains.ts'
import { roomText } from '../../diagnosis/objects.ts'
import { zoneText } from '../../diagnosis/zones.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { Card, Table } from './elements.tsx'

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
