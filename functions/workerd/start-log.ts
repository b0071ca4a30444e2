/** The last lines that a server has printed while it started, which tell why it has failed. */

const OWN_FRAME = /^\s+at .*(\/bundle\/adapter\.js|raft-p2p-server\.js|<anonymous>\))/
const LINES_MAX = 20

export class StartLog {
  readonly #lines: string[] = []

  add(line: string): void {
    if (!OWN_FRAME.test(line) && this.#lines.push(line) > LINES_MAX) this.#lines.shift()
  }

  get text(): string {
    return this.#lines.join('\n')
  }
}
