/** The last lines that a server has printed while it started, which tell why it has failed. */

const OWN_FRAME = /^\s+at .*(\/bundle\/adapter\.js|raft-p2p-server\.js|<anonymous>\))/
const LINES_MAX = 20
/**
 * On Node an uncaught error ends the program. Here the start counts as failed only if the program
 * does not listen within this time after the error.
 */
const UNCAUGHT_MS = 3000

export class StartLog {
  readonly #lines: string[] = []
  readonly #hopeless = Promise.withResolvers<void>()
  /** Resolves a little after the first uncaught error. */
  readonly hopeless = this.#hopeless.promise

  add(line: string): void {
    if (line.startsWith('Uncaught')) setTimeout(this.#hopeless.resolve, UNCAUGHT_MS).unref()
    if (!OWN_FRAME.test(line) && this.#lines.push(line) > LINES_MAX) this.#lines.shift()
  }

  get text(): string {
    return this.#lines.join('\n')
  }
}
