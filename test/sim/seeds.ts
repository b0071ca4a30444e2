/** Reads and extends seeds.txt, the seeds that once found something. */
import { appendFileSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { PRESETS, type Preset } from './options.ts'

const SEEDS_FILE = fileURLToPath(new URL('./seeds.txt', import.meta.url))
const LINE = new RegExp(`^(\\d+) (${PRESETS.join('|')}|fuzz) (\\d+|-) # (.+)$`)

export interface FixedSeed {
  readonly seed: number
  /** `fuzz` stands for the hostile clients of fuzz-world.ts. */
  readonly preset: Preset | 'fuzz'
  readonly nodes: number | null
  readonly note: string
}

/** Throws on a line that is neither a seed nor a comment, so that no seed is skipped. */
export function readSeeds(path: string = SEEDS_FILE): FixedSeed[] {
  const lines = readFileSync(path, 'utf8').trimEnd().split(/\r?\n/)
  return lines.filter((line) => !line.startsWith('#')).map(parseLine)
}

function parseLine(line: string): FixedSeed {
  const [, seed, preset, nodes, note] = LINE.exec(line) ?? []
  if (note === undefined) {
    throw new Error(`a line of seeds.txt must be "SEED PRESET NODES # NOTE", but is "${line}"`)
  }
  return {
    seed: Number(seed),
    preset: preset as FixedSeed['preset'],
    nodes: nodes === '-' ? null : Number(nodes),
    note,
  }
}

export function recordSeed(
  { seed, preset, nodes, note }: FixedSeed,
  path: string = SEEDS_FILE,
): void {
  // The note of a crash holds an error's message, which may have several lines.
  appendFileSync(path, `${seed} ${preset} ${nodes ?? '-'} # ${note.replace(/\s+/g, ' ')}\n`)
}
