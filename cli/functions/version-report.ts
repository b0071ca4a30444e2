/** Prints a version of a function, and the hosts that do not serve it. */

import type { Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { HostOutcome } from '../../functions/deploy/rollout.ts'
import { engineOf, type FunctionRecord, isPrivate } from '../../functions/store/record.ts'
import { EXIT, type Invocation, report } from '../command.ts'

/**
 * Prints the result of a command that created a version. Returns exit code 1 if a host's outcome is
 * `failed`, and otherwise 0.
 */
export function reportVersion(
  invocation: Invocation,
  record: FunctionRecord,
  nodes: readonly HostOutcome[],
  lines: readonly Text[],
  fields: object = {},
): number {
  const urls = nodes.flatMap((one) => one.urls)
  report(invocation, { ...shown(record), ...fields, urls, nodes }, lines)
  for (const { node, reason } of nodes) {
    if (reason === null) continue
    const text = `${node} does not serve version ${record.version} as deployed: ${reason}`
    invocation.io.stderr.write(`raft-p2p: ${escapeControls(text, 'layout')}\n`)
  }
  return nodes.some(({ state }) => state === 'failed') ? EXIT.error : EXIT.ok
}

/**
 * Returns the record for `--json`, without code and secret values. `cron` is the first schedule.
 */
export function shown(whole: FunctionRecord): object {
  const { code: _, bundle: __, isPublic: ___, projectKey: _key, secrets, ...record } = whole
  const crons = record.crons.map(({ text }) => text)
  return {
    ...record,
    isPrivate: isPrivate(whole),
    engine: record.bindings.project ? 'docker' : engineOf(record),
    cron: crons[0] ?? null,
    crons,
    secrets: Object.keys(secrets),
  }
}

/**
 * Names the engine for the output of commands. A single module on the built-in engine gets no text,
 * because scripts compare its whole output.
 */
export function engineNote(record: FunctionRecord): string[] {
  if (record.bindings.project) return ['Compose project']
  return record.bindings.compatibility === undefined ? [] : [`engine ${engineOf(record)}`]
}
