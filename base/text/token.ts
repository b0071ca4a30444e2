/**
 * Extracts a client token from the text of a file, an environment variable or a paste. Browsers
 * load this file too.
 */

/**
 * Matches invisible characters, and the NUL and U+FFFD that result from reading UTF-16 as UTF-8.
 */
const INVISIBLE = /[\p{Cf}\0\ufffd]/gu
const WRAPPED = /^(?:(?:export )?RAFT_P2P_TOKEN=|Bearer )?(["']?)(.*)\1$/

/**
 * Strips line ends, comment lines, quotes, `Bearer ` and `RAFT_P2P_TOKEN=`. The caller must check
 * that the rest is a token.
 */
export function bareToken(written: string): string {
  const lines = `${written}`.replaceAll(INVISIBLE, '').split(/[\r\n]/)
  const rest = lines
    .filter((line) => !/^\s*#/.test(line))
    .join('\n')
    .trim()
  return WRAPPED.exec(rest)?.[2] ?? rest
}
