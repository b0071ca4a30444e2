/**
 * Writes a caller's change so that it cannot replace what the caller writes after giving it up
 * (rule 65). The state machine refuses a change that was overtaken (catalog/fences.ts). That also
 * hits a change that is merely concurrent, so it is repeated while its caller waits.
 */
import {
  type Change,
  decodeOutcomes,
  encodeChange,
  FENCES_LEVEL,
  type Outcome,
} from './catalog/changes.ts'
import { isFenced } from './catalog/fences.ts'
import { KEYS } from './catalog/records.ts'
import type { Caller, Host } from './host.ts'

/**
 * Of many writers of one object, each round lets one through. So that none starves, the attempt
 * after this many passes any fence.
 */
const FENCED_ATTEMPTS_MAX = 4
/**
 * A node whose write took longer may have been cut off, and so not know that its caller has gone.
 */
const PROMPT_MS = 2000

export async function writeFenced(
  host: Host,
  { enclose, hasGivenUp }: Pick<Caller, 'enclose' | 'hasGivenUp'>,
  change: Change,
  inline?: Uint8Array,
): Promise<Outcome[]> {
  const write = async (fenced: Change): Promise<Outcome[]> => {
    const operation = encodeChange(fenced, inline)
    return decodeOutcomes(await host.write(enclose?.(operation) ?? operation))
  }
  if (!isFenced(change)) return write(change)
  for (let attempt = 1; ; attempt++) {
    const startMs = host.nowMs()
    const version = await host.read((catalog) => catalog.counter(KEYS.versions).count)
    // The caller still waits after that version was read, so its later writes have higher ones.
    if (hasGivenUp?.()) return ['overtaken']
    if (host.settings().featureLevel < FENCES_LEVEL) return write(change)
    const seen = attempt > FENCED_ATTEMPTS_MAX ? Number.MAX_SAFE_INTEGER : version
    const outcomes = await write({ ...change, seen })
    if (outcomes[0] !== 'overtaken') return outcomes
    await host.catchUp()
    if (hasGivenUp !== undefined && host.nowMs() - startMs > PROMPT_MS) return outcomes
  }
}
