/** Names what a `backup` command takes away, before it does. */

import { type Invocation, warn } from '../command.ts'
import { mayProceed, needsPlan, type Plan, reportsDryRun } from '../output/confirm.ts'

/** It asks only if something is lost. A script is not asked, and gets the losses on stderr. */
export async function isAgreed(invocation: Invocation, plan: Plan): Promise<boolean> {
  const { losses = [] } = plan
  if (losses.length === 0) return !reportsDryRun(invocation, plan)
  if (!(await mayProceed(invocation, { ...plan, wasUnasked: true }))) return false
  if (!needsPlan(invocation)) for (const { text } of losses) warn(invocation.io, text)
  return true
}
