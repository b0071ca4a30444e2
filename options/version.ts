/** The version of this package, as in package.json (a test compares them): reading a file for it would need a path. */
export const VERSION = '0.2.0'

/** The runtime and its version, as the status shows it. */
export function runtimeName(): string {
  const { Bun, Deno } = globalThis as {
    Bun?: { version: string }
    Deno?: { version: { deno: string } }
  }
  if (Bun !== undefined) return `bun ${Bun.version}`
  if (Deno !== undefined) return `deno ${Deno.version.deno}`
  return `node ${process.versions.node}`
}
