// timeout: 1800 s
// long
/**
 * A soak of Workflows, alarms and queued messages on one node: `SOAK_COUNT` of each, 500 by
 * default. The memory and the descriptors after each fifth are printed, and appended to the file
 * that `SOAK_REPORT` names.
 */
import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'
import { filesOf, lastingProject, usageOf } from './lasting-app.ts'

const COUNT = Number(process.env.SOAK_COUNT ?? 500)
const ROUNDS = 5
const AT_ONCE = 10
/** A Workflow that stays open takes two descriptors and 0.5 MB. */
const FILES_MAX = 50
const MB_EACH_MAX = 0.2

test.after(cleanUp)

test('memory and descriptors level off, and the function sleeps afterwards', async () => {
  const [n1] = (await startApps([{ ...BUILD, args: ['--functions-idle', '3s'] }])) as [AppNode]
  await n1.raft('deploy', lastingProject('soak'))
  const [pid] = n1.instancePids as [number]
  const sizesMb: number[] = []
  for (let round = 1, next = 0; round <= ROUNDS; round++) {
    const caller = async (): Promise<void> => {
      while (next < (COUNT * round) / ROUNDS) {
        const id = `n${next++}`
        for (const path of [
          `create,${id},plain`,
          `alarm,${id},0`,
          `send,${id}`,
          `flow,${id},status`,
        ])
          await n1.ask(path, 'soak')
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, caller))
    await n1.until('counts', (counts: number[]) => counts.every((one) => one >= next), 'soak')
    // workerd evicts the objects of the alarms after 10 s.
    await pause(12_000)
    await eventually(
      () => `few descriptors, but found ${JSON.stringify(usageOf(pid))}`,
      () =>
        usageOf(pid).files < FILES_MAX || n1.ask('counts', 'soak').then(() => pause(500, false)),
    )
    const instance = usageOf(pid)
    const host = usageOf(n1.hostPid)
    const node = usageOf(n1.node.pid)
    const objects = (await filesOf(n1, 'soak', 'v1/')).length
    const figures = JSON.stringify({ each: next, instance, host, node, objects })
    console.log(figures)
    if (process.env.SOAK_REPORT) appendFileSync(process.env.SOAK_REPORT, `${figures}\n`)
    sizesMb.push(instance.mb)
  }
  const second = sizesMb[1] ?? 0
  const last = sizesMb.at(-1) ?? 0
  assert.ok(last - second < (MB_EACH_MAX * COUNT * (ROUNDS - 2)) / ROUNDS, `${sizesMb} MB`)
  await eventually('its sleep', () => n1.instancePids.length === 0 || pause(500, false), 90_000)
  assert.equal(await n1.ask('flow,n0,status', 'soak'), { status: 'complete', output: 'plain' })
  assert.not.match(n1.log, /Error|the process ended/)
})

test.run()
