/** What a node does for functions. The host beside it (`raft-p2p serve`) runs them. */

import { LogFile, linesSince } from '../../base/files/log-file.ts'
import type { Feature } from '../../node/features.ts'
import type { Alarms } from '../../node/runtime/monitors/alarms.ts'
import type { FUNCTION_OPERATIONS } from '../../protocol/admin/features.ts'
import type { Handlers } from '../../protocol/admin/row.ts'
import { type HostReport, isHostReport, logPathOf } from '../../protocol/host-ports.ts'
import type { MemberReport } from '../../protocol/status.ts'
import { LoopbackPorts, type LoopbackPortsParts } from './loopback-ports.ts'
import { Rekeying, type RekeyingParts } from './rekeying.ts'

/** A report is forgotten if the host has not repeated it for this long. */
const REPORT_MS_MAX = 10_000
/** The alarm about refused visitors stands for this long after the last one. */
const CROWDED_MS = 5 * 60_000
const PROBLEM_CHARS_MAX = 600

export class NodeFunctions implements Feature {
  readonly #ports: LoopbackPorts
  readonly rekeying: Rekeying
  #report: HostReport | null = null
  #reportedMs = 0
  #crowding = { text: '', sinceMs: 0, untilMs: 0 }

  constructor(parts: LoopbackPortsParts & RekeyingParts) {
    this.#ports = new LoopbackPorts(parts)
    this.rekeying = new Rekeying(parts)
  }

  /** The last report of the host, or null if there is no recent one. */
  get host(): HostReport | null {
    return performance.now() - this.#reportedMs < REPORT_MS_MAX ? this.#report : null
  }

  /**
   * Records that a visitor was refused for lack of connections. `origin` is the address with the
   * most connections at `place`.
   */
  crowded(place: string, origin: string): void {
    const nowMs = performance.now()
    // Each new text is logged, so a flood from many addresses must not change it all the time.
    if (this.#crowding.text === '' || nowMs - this.#crowding.sinceMs > REPORT_MS_MAX) {
      const text = `Visitors have found no room ${place} in the last ${CROWDED_MS / 60_000} minutes. Most connections came from ${origin}.`
      this.#crowding = { text, sinceMs: nowMs, untilMs: nowMs + CROWDED_MS }
    }
  }

  tick(): void {
    this.rekeying.tick()
  }

  showAlarms(alarms: Pick<Alarms, 'show'>): void {
    alarms.show('function-down', this.host?.problem?.slice(0, PROBLEM_CHARS_MAX) ?? null)
    alarms.show('assets-exposed', this.host?.exposed?.slice(0, PROBLEM_CHARS_MAX) ?? null)
    const { text, untilMs } = this.#crowding
    alarms.show('visitors-refused', performance.now() < untilMs ? text : null)
  }

  report(): Pick<MemberReport, 'functions'> {
    const functions = this.host?.functions?.map(
      ({ name, isPrivate = false, restarts, urls = [], work: { counts, sumMs, errors } }) => ({
        name,
        isPrivate,
        restarts,
        errors,
        urls,
        requests: counts.reduce((sum, count) => sum + count, 0),
        sumMs: Math.round(sumMs),
      }),
    )
    return { functions }
  }

  readonly operations: Handlers<typeof FUNCTION_OPERATIONS> = {
    'functions.ports': () => this.#ports.open(),
    'functions.earlier-tokens': () => this.rekeying.earlierTokens(),
    'functions.log': ({ name, sinceMs }) =>
      new LogFile(logPathOf(this.#ports.folder, name)).read((lines) => linesSince(lines, sinceMs)),
    'functions.report': async (report) => {
      this.#report = isHostReport(report) ? report : null
      this.#reportedMs = performance.now()
      if (this.#report?.crowdedBy) this.crowded('at the ports of functions', this.#report.crowdedBy)
      return { folder: this.#ports.folder }
    },
  }

  close(): void {
    this.#ports.close()
  }
}
