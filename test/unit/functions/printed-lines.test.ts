/** Huge lines in a function's output. */
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Output } from '../../../functions/workerd/output.ts'
import { readLines, startOfCut } from '../../../hosting/printed-lines.ts'

test('a huge message is cut, also within an escape, and its neighbours stay whole', async () => {
  for (let shift = 0; shift < 6; shift++) {
    const lines: string[] = []
    const output = new Output({ code: '', sourceMap: null }, {}, (line) => lines.push(line))
    const message = 'a'.repeat(shift) + '\x01'.repeat(1e5)
    const bytes = Buffer.from(`é\r\n${JSON.stringify({ timestamp: 1, message })}\n\nlast`)
    const input = Readable.from([bytes.subarray(0, 1), bytes.subarray(1, 3e5), bytes.subarray(3e5)])
    readLines(input, (line, isCut) => output.add(line, isCut))
    await once(input, 'close')
    const cut = `[cut: a message may have 256 KiB] ${message.slice(0, 4000)}`
    assert.equal(lines, ['é', cut, '', 'last'])
  }
})

test('a cut shows no part of a secret', () => {
  assert.not.match(startOfCut('hunter22 and then hunter2', { KEY: 'hunter22' }), 'hun')
})

test.run()
