/** A decoder's error reaches the client with what was read and what to do. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { checkCommand, checkQuery } from '../../../../node/gateway/requests/request-checks.ts'
import { answerOf } from '../../../../node/replica/answers.ts'
import { ByteReader } from '../../../../protocol/bytes.ts'

const LIMITS = { keyBytesMax: 4, valueBytesMax: 8, stepsMax: 2 }
const EMPTY = new Uint8Array(0)
const EXPLAINED = /the client's request is invalid: .+\. Correct the request/

const messages = suite('messages about invalid requests')

messages('the gateway refuses a command or a query', () => {
  assert.match(JSON.stringify(checkCommand(EMPTY, LIMITS)), EXPLAINED)
  assert.match(JSON.stringify(checkQuery(EMPTY, LIMITS)), EXPLAINED)
})

messages('the state machine refuses a query', () => {
  const query = (bytes: Uint8Array) => Uint8Array.of(new ByteReader(bytes).u8())
  assert.match(JSON.stringify(answerOf({ index: 1, query }, EMPTY, 0)), EXPLAINED)
})

messages.run()
