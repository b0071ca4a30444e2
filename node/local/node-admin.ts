/**
 * The admin operations that concern only this node. Those that change the cluster are in
 * runtime/member-admin.ts.
 */
import type { clientTokens, Tokens } from '../gateway/access/client-tokens.ts'

interface AdminTarget {
  readonly tokens: () => ReturnType<typeof clientTokens>
  /** The names of the options that the node was started with. */
  readonly flags: ReadonlySet<string>
  /** The flags that an added machine needs, with their values. */
  readonly sharedFlags: () => readonly string[]
  readonly stop: () => Promise<void>
}

export async function runNodeOperation(
  node: AdminTarget,
  name: string,
  args: unknown,
): Promise<unknown> {
  if (name === 'token') {
    const { role = 'write' } = (args ?? {}) as { readonly role?: keyof Tokens }
    const { tokens, epoch, access } = node.tokens()
    return { role, epoch, token: tokens[role], ...(access === 'strict' && { isStrict: true }) }
  }
  if (name === 'flags')
    return (args as { readonly shared?: unknown } | null)?.shared === true
      ? { shared: node.sharedFlags() }
      : [...node.flags]
  if (name !== 'stop') {
    throw Object.assign(
      new Error(
        `unknown admin operation: ${name}. Check its spelling, or upgrade this node if the client is newer`,
      ),
      {
        code: 'bad-request',
        retriable: false,
        maybeApplied: false,
      },
    )
  }
  // The delay lets the answer be sent first.
  setTimeout(() => void node.stop(), 50)
  return { stopping: true }
}
