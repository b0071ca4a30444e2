/**
 * What the library otherwise loads by a path. A program that Bun has bundled or compiled has no
 * such paths, so the entries for Bun fill this in (scripts/bun-entries.ts).
 */
export const embedded: { ws?: () => unknown; dashboard?: () => Promise<string> } = {}
