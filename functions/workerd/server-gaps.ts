/**
 * What a deployed server lacks, or does otherwise than its own runtime. `deploy` warns from this
 * table, the adapter (inside/server/) throws from it, and the comparison in
 * test/process/functions/servers/ checks it and writes it into docs/reference/servers.md.
 */

export interface Gap {
  /** A module of Node without `node:`, or else `Deno`, `Bun` or `globalThis`. */
  readonly owner: string
  readonly names: readonly string[]
  /** The adapter makes a call of what is `missing` throw. */
  readonly kind: 'missing' | 'differs'
  /** The alternative to what is missing, or else the difference. */
  readonly text: string
  /** Finds a use that the names do not show, such as an option. It must have the flag `g`. */
  readonly pattern?: RegExp
}

export interface GapUse {
  readonly gap: Gap
  /** The offset in the code. */
  readonly at: number
  readonly warning: string
}

function missing(owner: string, names: string, text: string): Gap {
  return { owner, names: names.split(' '), kind: 'missing', text }
}

export const GAPS: readonly Gap[] = [
  missing(
    'child_process',
    'exec execSync execFile execFileSync fork spawn spawnSync',
    'run that work elsewhere, and fetch() it',
  ),
  missing('cluster', 'fork', 'start the server in the main process'),
  missing('worker_threads', 'Worker', 'do that work in the main thread'),
  missing('dgram', 'createSocket', 'use HTTP, WebSockets or node:net'),
]

export function gapText({ owner, kind, text }: Gap, name: string): string {
  const subject = owner === 'globalThis' ? name : `${owner}.${name}`
  return `${subject} ${kind === 'missing' ? 'is not available' : 'differs'}: ${text}`
}

/** Searches the text of one source file. */
export function gapUsesIn(code: string): GapUse[] {
  return GAPS.flatMap((gap) =>
    patternsOf(gap, code).flatMap((pattern) =>
      [...code.matchAll(pattern)].map(({ index, 0: found }) => {
        const name = gap.names.includes(found) ? found : (gap.names[0] as string)
        return { gap, at: index, warning: gapText(gap, name) }
      }),
    ),
  )
}

/** A name counts only as a member of its owner, because `exec` or `watch` may be anything else. */
function patternsOf({ owner, names, pattern }: Gap, code: string): RegExp[] {
  if (pattern !== undefined) return [pattern]
  const isGlobal = ['process', 'Deno', 'Bun'].includes(owner)
  if (!code.includes(owner) && owner !== 'Bun') return []
  const name = `\\b(?:${names.join('|')})\\b`
  const specifier = `['"](?:node:)?${owner.toLowerCase()}(?:/promises)?['"]`
  if (!isGlobal && !new RegExp(specifier).test(code)) return []
  const source = `(?:from\\s*|=\\s*(?:await )?(?:[\\w$.]+\\(){1,2})${specifier}`
  const bound = new RegExp(`(?<![\\w$])[\\w$]+(?=(?:,\\s*\\{[^{}]*)?\\s*\\}?\\s*${source})`, 'g')
  const variables = [...(isGlobal ? [owner] : []), ...(code.match(bound) ?? [])].map(
    (one) => `(?<![\\w$])${one.replaceAll('$', '\\$')}`,
  )
  const holder = `(?:${[`${specifier}\\)+`, ...variables].join('|')})`
  return [
    new RegExp(`${name}(?<=${holder}(?:\\.default|\\.promises)?\\??\\.\\w+)`, 'g'),
    new RegExp(`${name}(?=[\\w$\\s,:]*\\}\\s*(?:${source}|=\\s*${holder}(?![\\w$])))`, 'g'),
  ]
}
