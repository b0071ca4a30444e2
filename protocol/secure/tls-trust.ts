/** Which certificates a client accepts. Apart from node-tls.ts, so that the client's types need none of Node's. */

export interface TlsTrust {
  /**
   * PEM. Authorities that are trusted in place of the runtime's list. A node's own certificate among them is accepted as it is, under any
   * name and address.
   */
  readonly ca?: string | undefined
  /** SHA-256, in hex, of certificates that are accepted as they are, besides what the authorities vouch for. */
  readonly fingerprints?: readonly string[] | undefined
}
