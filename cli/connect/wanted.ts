/** What tells where the cluster is. Flags win over the environment. */
import type { Invocation } from '../command.ts'

export type Env = Readonly<Record<string, string | undefined>>

export interface Wanted {
  readonly flags: Invocation['flags']
  readonly io: { readonly env: Env }
}
