/** Writes the causes of an error for a function's log. It runs inside both engines. */

export const CAUSE_LABEL = 'Caused by: '
const CAUSES_MAX = 20

/**
 * Returns the lines for an error's `cause` and an AggregateError's `errors`, and for theirs in
 * turn. Each error comes once, so a cycle ends. It omits those up to the depth that `util.inspect`
 * has shown. It never throws.
 */
export function causesText(error: unknown, shownDepth = 0): string {
  const seen = new Set([error])
  const lines: string[] = []
  const visit = (outer: unknown, depth: number): void => {
    if (typeof outer !== 'object' || outer === null) return
    const { cause, errors } = outer as { cause?: unknown; errors?: unknown }
    const members: unknown[] =
      outer instanceof AggregateError && Array.isArray(errors) ? errors : []
    for (const [inner, step] of [...members.map((one) => [one, 2] as const), [cause, 1] as const]) {
      if (inner === undefined || seen.has(inner) || lines.length > CAUSES_MAX) continue
      seen.add(inner)
      if (depth + step > shownDepth)
        lines.push(lines.length < CAUSES_MAX ? textOf(inner) : '(further causes are left out)')
      visit(inner, depth + step)
    }
  }
  try {
    visit(error, 0)
  } catch {
    lines.push('(a value that cannot be shown)')
  }
  return lines.map((line) => `\n${CAUSE_LABEL}${line}`).join('')
}

function textOf(value: unknown): string {
  const { stack } = Object(value)
  if (typeof stack === 'string') return stack.split(`\n${CAUSE_LABEL}`, 1)[0] as string
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}
