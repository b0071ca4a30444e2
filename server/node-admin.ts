/**
 * The admin operations that concern only this node. Those that change the cluster are in
 * runtime/member-admin.ts.
 */

import type { Features } from '../node/features.ts'
import type { clientTokens } from '../node/gateway/access/client-tokens.ts'
import { refused } from '../node/local/note-admin.ts'
import { featureLevelOf } from '../node/members/feature-level.ts'
import type { Runtime } from '../node/runtime/runtime.ts'
import { catchUp, inNativeForm } from '../objects/in-node/node-host.ts'
import type { NODE_OPERATIONS } from '../protocol/admin/features.ts'
import type { Handlers } from '../protocol/admin/row.ts'
import { ADMIN_TABLE, isOperationName } from '../protocol/admin/table.ts'

interface AdminTarget {
  readonly tokens: () => ReturnType<typeof clientTokens>
  /** The names of the options that the node was started with. */
  readonly flags: ReadonlySet<string>
  /** The flags that an added machine needs, with their values. */
  readonly sharedFlags: () => readonly string[]
  readonly stop: () => Promise<void>
}

export function nodeOperations(node: AdminTarget): Handlers<typeof NODE_OPERATIONS> {
  return {
    async token({ role = 'write' }) {
      const { tokens, epoch, access } = node.tokens()
      return { role, epoch, token: tokens[role], ...(access === 'strict' && { isStrict: true }) }
    },
    flags: async ({ shared }) =>
      shared === true ? { shared: node.sharedFlags() } : [...node.flags],
    async stop() {
      // The delay lets the answer be sent first.
      setTimeout(() => void node.stop(), 50)
      return { stopping: true }
    },
  }
}

/**
 * Runs the operation of any feature, if the cluster has the feature level that the operation's row
 * in ADMIN_TABLE requires.
 */
export async function runFeatureOperation(
  runtime: Runtime,
  features: Features,
  name: string,
  args: unknown,
): Promise<unknown> {
  const { level = 0 } = isOperationName(name) ? ADMIN_TABLE[name] : {}
  const present = (): number => featureLevelOf(runtime.replica?.committed ?? null)
  // A node that replays its log still sees an earlier level, so it catches up before it refuses.
  if (present() < level && runtime.replica !== null)
    await catchUp(runtime).catch((error) => Promise.reject(inNativeForm(error)))
  if (present() < level)
    return refused(
      'unsupported',
      `this needs feature level ${level}, but the cluster uses ${present()}; start or upgrade all members first`,
    )
  return (
    features.admin(name, args) ??
    refused(
      'bad-request',
      `unknown admin operation: ${name}. Check its spelling, or upgrade this node if the client is newer`,
    )
  )
}
