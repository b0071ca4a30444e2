/** Tells the user what a `backup` command would remove or replace, before it does so. */

import { type Invocation, warn } from '../command.ts'
import { mayProceed, needsPlan, type Plan, reportsDryRun } from '../output/confirm.ts'

/**
 * Returns whether the command may go on. The user is asked only if the plan loses something. A
 * script is not asked, and gets the losses as warnings on stderr.
 */
export async function isAgreed(invocation: Invocation, plan: Plan): Promise<boolean> {
  const { losses = [] } = plan
  if (losses.length === 0) return !reportsDryRun(invocation, plan)
  if (!(await mayProceed(invocation, { ...plan, wasUnasked: true }))) return false
  if (!needsPlan(invocation)) for (const { text } of losses) warn(invocation.io, text)
  return true
}
