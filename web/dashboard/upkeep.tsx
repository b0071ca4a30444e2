/** The card of the overview that says what is stored, and how it is protected. */

import { plain } from '../../base/pure/advice.ts'
import { durationText, sizeText } from '../../base/pure/amounts.ts'
import { backupText, pointsText } from '../../diagnosis/backups.ts'
import { domainText } from '../../diagnosis/domains.ts'
import { objectsOf, roomText, survivalText } from '../../diagnosis/objects.ts'
import { volumeText } from '../../diagnosis/volumes.ts'
import { zoneText } from '../../diagnosis/zone-loss.ts'
import { newestBackupAgeMs } from '../../protocol/points.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { Card, Figures, numberText, Table } from './elements.tsx'
import { cronWords, retentionWords } from './schedule-words.ts'

export function Upkeep({ status }: { status: NodeStatus }) {
  const { points, backup, alerts, zones = [], domains = [], volumes = [] } = status
  const rows = [
    ['Room', roomText(status)],
    ...zones.map((one) => ['Zone', zoneText(status, one)]),
    ['Undo', points && plain(pointsText(points, retentionWords))],
    ['Backups', backup ? backupText(backup, status.members, cronWords) : 'none'],
    ['Alerts', alerts ? `to ${alerts}` : 'no webhook is set'],
    ...volumes.map((one) => ['Volume', volumeText(one)]),
    ...domains.map((one) => ['Domain', domainText(one, status.reports)]),
  ]
  const objects = objectsOf(status)
  const ofApps = objects?.ofApps
  const figures = {
    ...(objects && {
      Files: <a href="#buckets">{numberText(objects.objects - (ofApps?.objects ?? 0))}</a>,
      Size: sizeText(objects.bytes - (ofApps?.bytes ?? 0)),
    }),
    ...(ofApps && { 'Data of apps': sizeText(ofApps.bytes) }),
    'Last backup': ageText(backup && newestBackupAgeMs(backup)),
    ...(points && { 'Last restore point': ageText(points.newestAgeMs) }),
  }
  return (
    <Card title="Files and backups" aside={objects && survivalText(objects)}>
      <Figures figures={figures} />
      <Table heads={['Subject', 'State']} rows={rows.filter(([, text]) => text)} empty={null} />
    </Card>
  )
}

function ageText(ageMs: number | null = null): string {
  return ageMs === null ? 'none' : `${durationText(ageMs)} old`
}
