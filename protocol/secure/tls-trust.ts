/**
 * Which certificates a client accepts. This is separate from node-tls.ts, so that the client's
 * types do not depend on Node's.
 */

export interface TlsTrust {
  /**
   * The certificate authorities to trust instead of the runtime's list, as PEM. A node's own
   * certificate among them is accepted under any name and address.
   */
  readonly ca?: string | undefined
  /**
   * The SHA-256 fingerprints, in hex, of pinned certificates. They are accepted in addition to
   * those that the certificate authorities have signed.
   */
  readonly fingerprints?: readonly string[] | undefined
}
