/**
 * The tokens of clients: derived from the topic and, after the first `token rotate`, from the
 * secret of the cluster too.
 */

import type { DerivedTopic } from '../../../options/topic.ts'
import type { AccessSetting } from '../../../protocol/access-setting.ts'
import type { ClientRole } from '../../../protocol/secure/client-hello.ts'
import { clientKeyOf, provesKey } from '../../../protocol/secure/client-key.ts'
import type { ClientAccess, Epoch } from '../../members/member-secret.ts'

export type Tokens = Readonly<Record<ClientRole, string>>

/** The tokens that this node accepts, and the epoch of the cluster's secret that they belong to. */
export interface TokenEpochs {
  readonly tokens: Tokens
  readonly epoch?: number
  /**
   * The tokens of the epoch before, during their grace period. They give no admin role, because an
   * administrator could undo the rotation.
   */
  readonly earlier?: { readonly epoch: number; readonly tokens: Tokens } | null
  /**
   * A key derived from the epoch's secret. Clients that connected with the topic get it, and need
   * topic and key to reconnect. It is null in epoch 0, and after a revocation, when connected
   * clients must not get it.
   */
  readonly clientKey?: Uint8Array | null
  /** Only with `open` is a local program admitted without a token. */
  readonly access?: AccessSetting
}

export function clientTokens(
  derived: Pick<DerivedTopic, 'tokens'>,
  { present, earlier, revoked }: ClientAccess,
): TokenEpochs & { readonly epoch: number } {
  const tokensOf = ({ epoch, secret }: Epoch): Tokens => ({
    read: derived.tokens('read', epoch, secret),
    write: derived.tokens('write', epoch, secret),
    admin: derived.tokens('admin', epoch, secret),
  })
  return {
    epoch: present.epoch,
    tokens: tokensOf(present),
    earlier: earlier && { epoch: earlier.epoch, tokens: tokensOf(earlier) },
    clientKey: present.secret === null || revoked ? null : clientKeyOf(present.secret),
  }
}

/**
 * Returns the epoch of a client that has proved the topic. That is the current epoch or else the
 * previous one, whichever the client has the `clientKey` of, or which needs none. Returns null if
 * neither fits, and the client must then be refused.
 */
export function epochOfClient(
  { present, earlier }: ClientAccess,
  proofs: readonly string[],
  handshakeHash: Uint8Array,
): number | null {
  const counts = ({ secret }: Epoch): boolean =>
    secret === null || provesKey(proofs, clientKeyOf(secret), handshakeHash)
  if (counts(present)) return present.epoch
  return earlier !== null && counts(earlier) ? earlier.epoch : null
}
