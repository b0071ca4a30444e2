/**
 * The admin operations that concern only this node. Those that change the cluster are in
 * runtime/member-admin.ts.
 */

import type { Features } from '../node/features.ts'
import type { clientTokens } from '../node/gateway/access/client-tokens.ts'
import { refused } from '../node/local/note-admin.ts'
import type { NODE_OPERATIONS } from '../protocol/admin/features.ts'
import type { Handlers } from '../protocol/admin/row.ts'

interface AdminTarget {
  readonly tokens: () => ReturnType<typeof clientTokens>
  /** Whether a cluster of `start` has yet to get its first secret, which ends these tokens. */
  readonly awaitsSecret: () => boolean
  /** The names of the options that the node was started with. */
  readonly flags: ReadonlySet<string>
  /** The flags that an added machine needs, with their values. */
  readonly sharedFlags: () => readonly string[]
  readonly stop: () => Promise<void>
}

export function nodeOperations(node: AdminTarget): Handlers<typeof NODE_OPERATIONS> {
  return {
    async token({ role = 'write' }) {
      const { tokens, epoch } = node.tokens()
      // Without `isStrict`, a host of 0.7.0 would give its apps the write token.
      return {
        role,
        epoch,
        token: tokens[role],
        isStrict: true,
        ...(node.awaitsSecret() && { isEarly: true }),
      }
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

/** Runs the operation of any feature. */
export async function runFeatureOperation(
  features: Features,
  name: string,
  args: unknown,
): Promise<unknown> {
  return (
    features.admin(name, args) ??
    refused(
      'bad-request',
      `unknown admin operation: ${name}. Check its spelling, or upgrade this node if the client is newer`,
    )
  )
}
