/**
 * Whether an error is the operating system's, such as ENOSPC. Deno does not always set `syscall`.
 */
export function isSystemError(error: unknown): boolean {
  return /^E[A-Z]+$/.test(`${(error as NodeJS.ErrnoException | null)?.code}`)
}
