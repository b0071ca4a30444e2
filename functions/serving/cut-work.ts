/** The line in a function's log for the work that ends with its process. */

/** Returns null if nothing was under way. */
export function cutWorkLine(work: Readonly<Record<'requests' | 'tasks', number>>): string | null {
  const { requests, tasks } = work
  const parts = [
    requests > 0 && `${requests} ${requests === 1 ? 'request or event' : 'requests or events'}`,
    tasks > 0 && `${tasks} waitUntil ${tasks === 1 ? 'task' : 'tasks'}`,
  ].filter(Boolean)
  return parts.length === 0 ? null : `the process stops with unfinished work: ${parts.join(', ')}`
}
