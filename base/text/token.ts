/** A client token as a file, a variable or a paste has it. Browsers load this file too. */

/** With what UTF-16 leaves when it is read as UTF-8. */
const INVISIBLE = /[\p{Cf}\0\ufffd]/gu
const WRAPPED = /^(?:(?:export )?RAFT_P2P_TOKEN=|Bearer )?(["']?)(.*)\1$/

/** Without line ends, comment lines, quotes or `RAFT_P2P_TOKEN=`. Whether the rest is a token is for the caller to check. */
export function bareToken(written: string): string {
  const lines = `${written}`.replaceAll(INVISIBLE, '').split(/[\r\n]/)
  const rest = lines
    .filter((line) => !/^\s*#/.test(line))
    .join('\n')
    .trim()
  return WRAPPED.exec(rest)?.[2] ?? rest
}
