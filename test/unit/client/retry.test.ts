/** The limits of the retry loop. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type RetryOptions, retry } from '../../../client/retry.ts'

/** Returns the pauses, and then the outcome of work that succeeds at its sixth attempt. */
async function story(code: string, options: RetryOptions = {}): Promise<string> {
  const pauses: number[] = []
  const clock = { wait: async (ms: number) => void pauses.push(ms) }
  const attempt = async () => (pauses.length < 5 ? Promise.reject({ code }) : 'done')
  const end = await retry(attempt, { clock, pauseMs: { first: 1, max: 5 }, ...options }).catch(
    (error) => error.code,
  )
  return [...pauses, end].join(' ')
}

test('only a transient failure is retried, with pauses that double', async () => {
  assert.is(await story('no-leader'), '1 2 4 5 5 done')
  assert.is(await story('quota'), 'quota')
  assert.is(await story('quota', { mayPass: () => true }), '1 2 4 5 5 done')
})

test('a count, a deadline and a signal each end the loop', async () => {
  assert.is(await story('timeout', { attemptsMax: 3 }), '1 2 timeout')
  assert.is(await story('timeout', { failingMsMax: -1 }), 'timeout')
  const stop = new AbortController()
  const options = { signal: stop.signal, onFailure: () => stop.abort() }
  assert.is(await story('timeout', options), '1 aborted')
})

test.run()
