/** Tells from an app's code that it cannot answer below `/fn/NAME/`, where it sees that prefix. */
import type { Source } from '../store/source.ts'

const READS_PATH = /\bpathname\b|\bURLPattern\b/
/**
 * As in `path === '/a'`, `case '/a'`, `app.get('/a', …)` and `new URLPattern({ pathname: '/a' })`.
 */
const NAMES_ROUTE =
  /(?:[=!]==?|\bcase|\bpathname:|\.(?:startsWith|get|post|all|route)\()\s*["'`]\/|["'`]\/[^"'`\s]{0,200}["'`]\s*[=!]==/

/**
 * Guesses from the code's text. Calling the app would tell for sure, but a request might change its
 * data.
 */
export function routesByPath({ code, workerd }: Source): boolean {
  const main = workerd?.modules[0]?.content ?? code
  return READS_PATH.test(main) && NAMES_ROUTE.test(main) && !/\/fn\b/.test(main)
}
