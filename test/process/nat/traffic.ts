/** Filters and counts the packets of a machine in the NAT lab. */
import { execFileSync } from 'node:child_process'
import { type Release, releaseCli } from '../../support/release.ts'

const RELEASE = process.env.TEST_RELEASE as Release | undefined
/** The options that start the build under test, which TEST_RELEASE replaces by a release. */
export const TESTED_BUILD = RELEASE === undefined ? {} : { cli: releaseCli(RELEASE) }

export function nft([file = '', ...args]: readonly string[], input: string): string {
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` }
  return execFileSync(file, [...args, 'nft', input], { env, encoding: 'utf8' })
}

let counters = 0

/** Returns a function that tells how many packets that fit `match` were sent per second since. */
export function rateOf(prefix: readonly string[], match: string): () => number {
  const table = `table ip count${counters++}`
  nft(prefix, `${table} { chain o { type filter hook output priority 0; ${match} counter; }; }`)
  const startMs = performance.now()
  return () => {
    const packets = Number(/packets (\d+)/.exec(nft(prefix, `list ${table}`))?.[1])
    return Math.round((10_000 * packets) / (performance.now() - startMs)) / 10
  }
}
