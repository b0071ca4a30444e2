/** Works on `count` items at a time. After a failure it waits for the running ones, and rejects. */
export async function inParallel<T>(
  items: Iterable<T>,
  count: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  // A worker that throws closes this generator for all of them.
  const queue = (function* () {
    yield* items
  })()
  const worker = async (): Promise<void> => {
    for (const item of queue) await work(item)
  }
  for (const end of await Promise.allSettled(Array.from({ length: count }, worker)))
    if (end.status === 'rejected') throw end.reason
}
