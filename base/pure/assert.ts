/**
 * Assertions of the core. They stay on in production, because a crash is better than a wrong
 * answer.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

export function invariant(condition: boolean, what: string): asserts condition {
  if (!condition) throw new InvariantError(what)
}

export function unreachable(value: never): never {
  throw new InvariantError(
    `unreachable: ${JSON.stringify(value)}. This is a bug in raft-p2p: report it`,
  )
}
