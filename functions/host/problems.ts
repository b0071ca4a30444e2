/** The host's report to its node, for the alarm `function-down`, the metrics and the domains. */

import { setTimeout as pause } from 'node:timers/promises'
import { callAdmin } from '../../client/admin/call.ts'
import type { Access } from '../../hosting/access.ts'
import type { HostReport } from '../../protocol/host-ports.ts'
import { isPaused } from '../store/record.ts'
import { sharedStores, storeText } from '../store/workerd-bindings.ts'
import type { DeployedFunction } from './deployed-function.ts'

const REPORT_MS = 1000
/** An unchanged report is sent only in every fourth round. */
const REPEAT_ROUNDS = 4
const UNSIGNED =
  'no administrator has signed its stored version. Deploy it again, or after a restore under a new topic, let a machine join with its old data directory'

/**
 * Returns the text of the alarm, or null. A new version that fails while the old one answers is no
 * problem. An error of the function's own code is not quoted, because any read token can see the
 * status. diagnosis/alarms.ts parses the names out of these sentences.
 */
export function problemOf(
  functions: ReadonlyMap<string, DeployedFunction>,
  unsigned: ReadonlySet<string>,
  isLoaded: boolean,
): string | null {
  const reasons = new Map([...unsigned].map((name) => [name, UNSIGNED]))
  for (const [name, { version, failed, machineFault, record }] of functions) {
    if (isPaused(record.stopped))
      reasons.set(
        name,
        `a vacuum or an import has stopped it. If that was interrupted, run \`raft-p2p functions start ${name}\``,
      )
    if (version !== null || failed === null) continue
    reasons.set(name, machineFault ?? `version ${failed.version} does not start`)
  }
  const sentences = [...reasons].map(([name, why]) => `The function ${name} does not run: ${why}.`)
  for (const [name, { failing, hasMissedChanges }] of functions) {
    if (failing) sentences.push(`The function ${name} keeps failing: ${failing.symptom}.`)
    if (hasMissedChanges)
      sentences.push(
        `The function ${name} may have missed changes, which left the history before it had handled them.`,
      )
  }
  if (isLoaded) sentences.push(...withoutKeeper(functions, unsigned))
  return sentences.join(' ') || null
}

/**
 * Names the functions whose shared database or bucket belongs to a removed app. An undo can bring a
 * function back without that app.
 */
function withoutKeeper(
  functions: ReadonlyMap<string, DeployedFunction>,
  unsigned: ReadonlySet<string>,
): string[] {
  return [...functions].flatMap(([name, { record }]) =>
    (record.stopped ? [] : sharedStores(record.bindings.workerd))
      .filter(({ keeper }) => !functions.has(keeper) && !unsigned.has(keeper))
      .map(
        ({ kept, keeper }) =>
          `The function ${name} keeps failing: its ${storeText(kept)} is kept by ${keeper}, which is removed. Deploy that again, or see \`raft-p2p undo app ${keeper} --dry-run\`.`,
      ),
  )
}

/** Rejects when the signal aborts. A report that fails is dropped, because it is repeated soon. */
export async function reportToNode(
  { client }: Access,
  find: () => HostReport,
  signal: AbortSignal,
): Promise<never> {
  for (let round = 0, sent = ''; ; await pause(REPORT_MS, null, { signal })) {
    const report = find()
    const before = sent
    sent = JSON.stringify(report)
    if (round++ % REPEAT_ROUNDS === 0 || sent !== before)
      await callAdmin(client, 'functions.report', report).catch(() => {})
  }
}
