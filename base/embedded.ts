/**
 * Loaders for the modules and files that the library otherwise finds by path. A program that Bun
 * has bundled or compiled has no such paths, so the entries for Bun set these loaders
 * (scripts/bun-entries.ts).
 */
export const embedded: { ws?: () => unknown; dashboard?: () => Promise<string> } = {}
