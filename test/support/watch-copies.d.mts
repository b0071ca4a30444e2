/** `frames` are the first lines of the stack, or none for a copy below 1 KiB. */
export function watchCopies(copied: (bytes: number, frames: string[]) => void): void
