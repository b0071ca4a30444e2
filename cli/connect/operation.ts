/**
 * Runs an admin operation for a command: first a dry run on the node, then the confirmation prompt,
 * and then the real call.
 */
import type { Text } from '../../base/pure/advice.ts'
import { callAdmin, dryRun } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import {
  ADMIN_TABLE,
  type ArgumentsOf,
  type DryRunName,
  fieldsOf,
  type PublicName,
  type ResultOf,
} from '../../protocol/admin/table.ts'
import { EXIT, type Invocation, type Run, report, switchFlag } from '../command.ts'
import { isAsked, mayProceed, type Plan } from '../output/confirm.ts'
import { withClient } from './with-client.ts'

/**
 * Like `mayProceed`, but takes the losses from a dry run of the operation on the node. If nobody
 * will be asked, as in a script, that dry run is skipped.
 */
export async function mayRun<Name extends DryRunName>(
  invocation: Invocation,
  client: Client,
  [name, args]: readonly [Name, ArgumentsOf<Name>],
  plan: Partial<Plan> = {},
): Promise<boolean> {
  if (!switchFlag(invocation, 'dry-run') && !isAsked(invocation)) return true
  const { losses } = await dryRun(client, name, args)
  return mayProceed(invocation, { what: [], losses, isMinor: losses.length === 0, ...plan })
}

/** Builds a command that calls one admin operation. With `--json` it prints the raw result. */
export function operationCommand<Name extends PublicName>(
  name: Name,
  read: (invocation: Invocation) => ArgumentsOf<Name>,
  print: (result: ResultOf<Name>) => readonly Text[],
): Run {
  const row = ADMIN_TABLE[name]
  return async (invocation) => {
    const args = read(invocation)
    const run = async (client: Client): Promise<number> => {
      if (
        'dryRun' in fieldsOf(row) &&
        !(await mayRun(invocation, client, [name as DryRunName, args as never]))
      )
        return EXIT.ok
      const result = await callAdmin(client, name, args)
      return report(invocation, result, print(result))
    }
    return withClient(invocation, row.role, run, {
      followLeader: false,
      operator: row.role === 'admin',
    })
  }
}
