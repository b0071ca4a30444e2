/**
 * A long request of `raft-p2p d1` is one transaction, during which the instance answers no ping. So
 * it prints this line instead, which its host takes as a sign of life and passes on to the command.
 */

export interface Progress {
  /** The key that the command watches, and the command's lease. */
  readonly key: string
  readonly lease: number
  /** The characters of SQL that were read or written so far. */
  readonly done: number
}

const LINE = /^raft-p2p d1 (functions\/\.requests\/[0-9a-f-]{36}\/progress) (\d{1,16}) (\d{1,16})$/

export function progressLine({ key, lease, done }: Progress): string {
  return `raft-p2p d1 ${key} ${lease} ${done}`
}

export function progressIn(line: string): Progress | null {
  const [, key, lease, done] = LINE.exec(line) ?? []
  return key === undefined ? null : { key, lease: Number(lease), done: Number(done) }
}
