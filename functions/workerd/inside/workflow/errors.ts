/** The errors of Workflows. Programs match their names and messages, so those are Cloudflare's. */
import { PASSED_ON_FRAME } from '../../uncaught-line.ts'

export interface StoredError {
  readonly name: string
  readonly message: string
  /** The error's own properties, such as `code`, on which a replay may branch. */
  readonly fields?: object
}

const BUILT_IN = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError]

export function errorOf(name: string, message: string): Error {
  return Object.assign(new Error(message), { name })
}

export function refusal(code: string, message: string): Error {
  return errorOf('WorkflowError', `(instance.${code}) ${message}`)
}

export function fatal(message: string): Error {
  return errorOf('WorkflowFatalError', message)
}

export function timedOut(afterMs: number): Error {
  return errorOf('WorkflowTimeoutError', `Execution timed out after ${afterMs}ms`)
}

export function terminatedAs(reason: string): Error {
  return fatal(`The execution of the Workflow instance was terminated, as ${reason}`)
}

/**
 * Marks the error so that the log omits workerd's report of it as uncaught. The Workflow's code
 * gets the error with a stack of its own, and may catch it.
 */
export function markPassedOn(error: unknown): void {
  if (error instanceof Error) Reflect.set(error, 'stack', `${error}${PASSED_ON_FRAME}`)
}

export function shownError(error: unknown): StoredError {
  const { name = 'Error', message = `${error}` } = Object(error)
  return { name, message }
}

export function storedError(error: unknown): StoredError {
  try {
    return { ...shownError(error), fields: structuredClone({ ...Object(error) }) }
  } catch {
    return shownError(error)
  }
}

export function revived({ name, message, fields }: StoredError): Error {
  const type = BUILT_IN.find((one) => one.name === name)
  return Object.assign(type === undefined ? errorOf(name, message) : new type(message), fields)
}

/** With an early compatibility date, RPC moves the name into the message. */
export function isNonRetryable(error: unknown): boolean {
  const { name, message } = shownError(error)
  return name === 'NonRetryableError' || `${message}`.startsWith('NonRetryableError')
}

/** Returns what the log shows for an attempt, or the status for the whole Workflow. */
export function reportedError(error: unknown, of: 'attempt' | 'workflow'): StoredError {
  if (!isNonRetryable(error)) return shownError(error)
  const message = shownError(error).message.replace(/^NonRetryableError:?\s*/, '')
  const flags = Reflect.get(globalThis, 'Cloudflare')?.compatibilityFlags
  if (flags?.workflows_preserve_non_retryable_error_message)
    return { name: 'NonRetryableError', message }
  return shownError(
    of === 'attempt'
      ? fatal(`Step threw a NonRetryableError with message "${message}"`)
      : terminatedAs('a step threw an NonRetryableError and it was not handled'),
  )
}
