/**
 * Marks name rare paths in the code. The simulator counts them and reports the ones that no run
 * reaches. Outside tests a mark does nothing. A name is `part: event`, and is used in one place
 * only.
 */
let listener: ((name: string) => void) | null = null

export function mark(name: string): void {
  if (listener !== null) listener(name)
}

/** Sets the one listener, or removes it with null. Only tests call this. */
export function listenToMarks(next: ((name: string) => void) | null): void {
  listener = next
}
