/** Names what a `backup` command takes away, before it does. */

import { type Invocation, warn } from '../command.ts'
import { mayProceed, needsPlan, type Plan, reportsDryRun } from '../output/confirm.ts'

/** It asks only if something is lost. A script is not asked, and gets the losses on stderr. */
export async function isAgreed(
  invocation: Invocation,
  { losses, ...plan }: Omit<Plan, 'losses'> & { readonly losses: readonly string[] },
): Promise<boolean> {
  if (losses.length === 0) return !reportsDryRun(invocation, plan)
  const what = [...plan.what, ...losses]
  if (!(await mayProceed(invocation, { ...plan, what, wasUnasked: true }))) return false
  if (!needsPlan(invocation)) for (const one of losses) warn(invocation.io, one)
  return true
}
