// timeout: 400 s
// long
/** The last release has another workerd, with another index of alarms. */
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import { listFiles } from '../../../../functions/workerd/files.ts'
import { ALARM_FILES_PREFIX } from '../../../../protocol/alarm-index.ts'
import { freePort } from '../../../support/free-port.ts'
import { CLI, cleanUp, eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../../support/release.ts'
import { indexedAlarmsOf, withNotedAlarms } from './alarms.ts'
import { type AppNode, startApps } from './app-cluster.ts'

const released = haveRelease(LAST_RELEASE) ? test : test.skip
test.after.each(cleanUp)

released('a rolling upgrade loses no alarm, queued message or wait of a Workflow', async () => {
  const cli = releaseCli(LAST_RELEASE)
  const ports = [await freePort(), await freePort(), await freePort()]
  const apps = await startApps(ports.map((port) => ({ cli, listen: `127.0.0.1:${port}` })))
  await apps[0]?.raft('deploy', withNotedAlarms(), '--public')
  const notes: string[] = []
  let distant = 0
  /** No later request calls these objects, because a call would set their alarms anew. */
  const setAlarms = async (round: string) => {
    for (const [at, app] of apps.entries()) {
      const name = `${round}-${at}`
      await app.until(`object-alarm/${name}?20000`)
      await app.until(`send/job-${name}?20`)
      notes.push(`rang-${name}`, `job-${name}`)
      await app.until(`object-alarm/distant-${name}?86400000`)
      await app.until(`order/order-${name}`)
      await app.until(`object-read/order-${name}`, Boolean)
      distant += 2
    }
  }
  for (const [at, old] of apps.entries()) {
    await setAlarms(`before-${at}`)
    await (at === 1 ? old.killAll() : old.node.stop())
    const app = old.with({ cli: CLI })
    apps[at] = app
    await app.node.running.waitForEvent('functions', undefined, 90_000)
    await app.until('object-increment/counter')
  }
  const first = apps[0] as AppNode
  await first.until('arrived', (names) => notes.every((note) => names.includes(note)))

  const alarmFiles = () =>
    asAdmin(first.node, (admin) =>
      listFiles(admin, { bucket: 'fn-stateful', key: ALARM_FILES_PREFIX }),
    )
  await eventually('the import', async () => (await alarmFiles()).length === 0 || pause(500, false))
  const soonMs = Date.now() + 3_600_000
  // A Workflow first wakes early, and then sets the alarm for the end of its wait.
  const count = async () => (await indexedAlarmsOf(first)).filter((dueMs) => dueMs > soonMs).length
  await eventually(
    'the distant alarms',
    async () => (await count()) === distant || pause(1000, false),
    120_000,
  )
})

test.run()
