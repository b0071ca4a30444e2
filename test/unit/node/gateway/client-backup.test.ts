/** A client that opens a second backup gets an answer to both requests. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClientBackup } from '../../../../node/gateway/ws/client-backup.ts'

test('a second backup refuses the request for the first, if that still waits', () => {
  const waiting = new Set<(made: unknown) => void>()
  const backup = (answer: (made: unknown) => void) => {
    waiting.add(answer)
    return () => waiting.delete(answer)
  }
  const backups = new ClientBackup({ backup } as never)
  const answers: unknown[] = []
  backups.open((given) => answers.push(['first', 'code' in given && given.code]))
  backups.open((given) => answers.push(['second', 'index' in given && given.index]))
  for (const answer of [...waiting]) answer({ info: { index: 7 }, close: () => {} })
  backups.open(() => {})
  assert.equal(answers, [
    ['first', 'bad-request'],
    ['second', 7],
  ])
})

test.run()
