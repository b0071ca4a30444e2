/** Logs the refusals of a function's calls, because the function may swallow their errors. */

/** Visitors can choose keys and addresses, so they could otherwise fill the log. */
const WARNINGS_MAX = 100
const warned = new Set<string>()

export function warnOnce(text: string): void {
  if (warned.has(text) || warned.size >= WARNINGS_MAX) return
  warned.add(text)
  console.warn(text)
}
