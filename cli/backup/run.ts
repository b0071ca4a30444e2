/** `backup run`. */

import { runBackup } from '../../backup/calls/run.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { type Invocation, type Run, report, warn } from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import { atAnyEnd } from '../signals.ts'
import { namedTarget, stageOf } from './given.ts'
import { givenSettings } from './settings.ts'

export const run: Run = (invocation) =>
  withClient(invocation, 'admin', (client) => runWith(invocation, client), OPERATOR)

async function runWith(invocation: Invocation, client: Client): Promise<number> {
  const { warnings, ...made } = await runBackup(client, {
    ...namedTarget(invocation, invocation.args[0]),
    settings: givenSettings(invocation),
    stage: stageOf(invocation),
    atAnyEnd,
  })
  for (const one of warnings) warn(invocation.io, one)
  const { id, stateBytes, chunkBytes, sentBytes } = made
  return report(invocation, made, [
    `OK backup ${id}  (${sizeText(stateBytes)} of state and ${sizeText(chunkBytes)} of larger files, ${sizeText(sentBytes)} sent)`,
  ])
}
