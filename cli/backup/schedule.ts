/** `backup schedule`. Each setting that the command omits stays as it is. */

import { endSchedule, plannedSchedule } from '../../backup/calls/schedule.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { checkCron } from '../../functions/build/project/cron.ts'
import { EXIT, type Invocation, type Run, report, warn } from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { KEEP_OUTSIDE, preparingOf } from './init.ts'
import { isAgreed } from './losses.ts'
import { givenSettings } from './settings.ts'

export const schedule: Run = (invocation) =>
  withFiles(invocation, 'admin', (client) =>
    (invocation.args[0] === 'off' ? end : begin)(invocation, client),
  )

async function end(invocation: Invocation, client: Client): Promise<number> {
  const what = [
    'The cluster makes no more backups. Those on the target stay, and so do its settings.',
  ]
  const value = { target: null }
  if (!(await isAgreed(invocation, { what, losses: [], value }))) return EXIT.ok
  await endSchedule(client)
  return report(invocation, value, what)
}

async function begin(invocation: Invocation, client: Client): Promise<number> {
  const given = givenSettings(invocation)
  if (given.cron !== undefined)
    await checkCron({ text: given.cron, expression: given.cron }, '--cron')
  const plan = await plannedSchedule(client, preparingOf(invocation), given)
  const { location, losses } = plan
  const { cron, keep, bytesPerSecond, isAppendOnly } = plan.settings
  const runner = plan.runner ?? 'The leader'
  const what = [
    `${runner} backs up to ${location} now, and then at ${cron} in UTC, and ${isAppendOnly ? 'removes nothing. A prune ' : ''}keeps the last one of each period in ${keep}.`,
    ...(bytesPerSecond ? [`It sends at most ${sizeText(bytesPerSecond)} a second.`] : []),
  ]
  const value = { target: location, cron, keep }
  if (!(await isAgreed(invocation, { what, losses, value }))) return EXIT.ok

  for (const one of await plan.apply()) warn(invocation.io, one)
  return report(invocation, value, [
    ...what,
    ...(plan.isFirst ? [KEEP_OUTSIDE] : []),
    advice`See the result with: ${onCluster('status')}`,
  ])
}
