/**
 * The version of this package. It is a constant, because reading package.json would need its path.
 * A test checks that the two agree.
 */
export const VERSION = '0.8.0'

/** The JavaScript runtime (Node, Bun or Deno) and its version, as the status shows them. */
export function runtimeName(): string {
  const { Bun, Deno } = globalThis as {
    Bun?: { version: string }
    Deno?: { version: { deno: string } }
  }
  if (Bun !== undefined) return `bun ${Bun.version}`
  if (Deno !== undefined) return `deno ${Deno.version.deno}`
  return `node ${process.versions.node}`
}
