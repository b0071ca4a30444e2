/**
 * Passes on the answer to a WebSocket upgrade. The two connections are joined only after the status
 * 101. Otherwise the caller could send the process further requests that the host has not checked.
 */
import { type Duplex, PassThrough, Transform } from 'node:stream'
import { takeHttpHead } from '../../base/streams.ts'
import { type Gate, gated } from '../gate.ts'
import { AnswerParser } from './answer-parser.ts'
import { HEAD_BYTES_MAX, refuseOn } from './http-server.ts'
import { ENDED } from './pass-back.ts'

/** `hop` has been sent the request. `early` holds what the caller has sent after it. */
export async function passUpgrade(
  caller: Duplex,
  early: Buffer,
  hop: Duplex,
  gate: Gate | undefined,
): Promise<void> {
  const sent = new PassThrough()
  const received = new PassThrough()
  const giveUp = (): void => void hop.end()
  sent.write(early)
  caller.once('close', () => hop.destroy())
  caller.once('end', giveUp).pipe(sent)
  hop.on('error', () => {}).once('close', () => received.end())
  hop.pipe(received, { end: false })
  const answer = await takeHttpHead(received, HEAD_BYTES_MAX).catch(() => null)
  const isSwitched = answer !== null && /^HTTP\/1\.1 101\b/.test(answer.head)
  if (isSwitched) {
    caller.off('end', giveUp)
    sent.pipe(hop)
  } else sent.resume()
  if (answer === null) {
    hop.destroy()
    return refuseOn(caller, 502, ENDED)
  }
  const answers = isSwitched ? new PassThrough() : oneAnswer()
  answers.write(isSwitched ? answer.head : closing(answer.head), 'latin1')
  answers.write(answer.rest)
  received.pipe(answers)
  const passed = gate === undefined ? answers : answers.pipe(gated(gate))
  passed.on('error', () => caller.destroy()).once('end', () => caller.end(() => caller.destroy()))
  passed.pipe(caller, { end: false })
}

function closing(head: string): string {
  return head
    .replace(/\r\n(connection|keep-alive):.*/gi, '')
    .replace('\r\n', '\r\nConnection: close\r\n')
}

/** Returns a stream that passes one HTTP answer unchanged, and then ends. */
function oneAnswer(): Transform {
  let parser: AnswerParser | null = new AnswerParser({ head() {}, piece() {} })
  return new Transform({
    transform(bytes: Buffer, _, done): void {
      if (parser?.isComplete) return done()
      this.push(bytes)
      try {
        parser?.push(bytes)
      } catch {
        // An answer without a length ends with its connection.
        parser = null
      }
      if (parser?.isComplete) this.push(null)
      done()
    },
  })
}
