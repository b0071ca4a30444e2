// long
/**
 * What clients make a node keep has a limit: a small heap lives through an attack, and so does the
 * next start.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import WebSocket from 'ws'
import { ByteWriter } from '../../../protocol/bytes.ts'
import {
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  readAnswers,
  SUBPROTOCOL,
  writeRequest,
} from '../../../protocol/protocol.ts'
import {
  cleanUp,
  get,
  http,
  NodeProcess,
  put,
  QUICK_ELECTIONS,
  raft,
  statusOf,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { SESSION_KEY } from '../../support/session-key.ts'

const HEAP_MB = 75
/** Each reply took 250 bytes of heap, so that these took all of it. */
const DELETES = 220_000
const SESSION_DELETES = 4000
const FRAME_DELETES = 1000

const quota = suite('quota')
quota.after(cleanUp)

function start(data: string, more: readonly string[] = []): NodeProcess {
  const args = ['--expect', '1', '--no-lan', '--no-local', ...QUICK_ELECTIONS, ...more]
  return new NodeProcess({ data, args, env: { NODE_OPTIONS: `--max-old-space-size=${HEAP_MB}` } })
}

/**
 * Speaks the client protocol as a hostile client would: it never says that it has received an
 * answer.
 */
class Attacker {
  readonly #socket: WebSocket
  readonly #waiting = new Map<number, (outcome: Uint8Array | Error) => void>()
  #lastId = 0

  private constructor(socket: WebSocket) {
    this.#socket = socket
    socket.on('message', (frame: Buffer) => {
      for (const answer of readAnswers(new Uint8Array(frame))) {
        if (answer.requestId === 0) continue
        if (answer.type !== 'result') throw new Error(`a command was answered ${answer.type}`)
        this.#waiting.get(answer.requestId)?.(decodeOutcome(answer.body).body.slice())
        this.#waiting.delete(answer.requestId)
      }
    })
    socket.on('close', () => {
      for (const answer of this.#waiting.values()) answer(new Error('the connection was closed'))
    })
  }

  static connect(url: string): Promise<Attacker> {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/client`, SUBPROTOCOL)
    return new Promise((resolve, reject) => {
      socket.on('open', () => resolve(new Attacker(socket)))
      socket.on('error', reject)
    })
  }

  /**
   * Sends the commands in one frame and waits for the bodies of all outcomes. Rejects when the
   * connection ends.
   */
  send(commands: readonly Uint8Array[]): Promise<Uint8Array[]> {
    const frame = new ByteWriter()
    const answers = commands.map((command) => {
      const requestId = ++this.#lastId
      writeRequest(frame, { type: 'command', requestId, timeoutMs: 30_000, command })
      return new Promise<Uint8Array>((resolve, reject) => {
        this.#waiting.set(requestId, (outcome) => {
          if (outcome instanceof Error) reject(outcome)
          else resolve(outcome)
        })
      })
    })
    this.#socket.send(frame.finish())
    return Promise.all(answers)
  }

  close(): void {
    this.#socket.terminate()
  }
}

/** Each session has a connection of its own, because a connection opens only a few. */
async function deleteMissing(url: string, count: number): Promise<void> {
  const key = new TextEncoder().encode('missing')
  const operation = encodeKvOperation({ type: 'delete', key, condition: { type: 'none' } })
  const opening = { session: 0, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding: 0 }
  const open = encodeCommand({ kind: 'openSession', ...opening, operation: new Uint8Array(0) })
  for (let sent = 0; sent < count; sent += SESSION_DELETES) {
    const attacker = await Attacker.connect(url)
    const [opened] = (await attacker.send([open])) as [Uint8Array]
    const session = decodeSessionId(opened)
    for (let from = 0; from < SESSION_DELETES; from += FRAME_DELETES) {
      const commands = Array.from({ length: FRAME_DELETES }, (_, i) => {
        const numbers = { session, sessionKey: SESSION_KEY, sequence: from + i + 1 }
        return encodeCommand({ kind: 'operation', ...numbers, firstOutstanding: 0, operation })
      })
      await attacker.send(commands)
    }
    attacker.close()
  }
}

quota(
  'deletes of a missing key, never acknowledged, end no node, and none at its next start',
  async () => {
    const data = temporaryDirectory()
    const node = start(data, ['--snapshot-entries', '100'])
    await node.ready()
    const url = await node.url()
    assert.is((await put(url, 'kept', 'value')).status, 200)
    await deleteMissing(url, DELETES)
    assert.is(await get(url, 'kept'), 'value')
    await node.kill()
    const again = start(data)
    await again.ready()
    assert.is(await get(await again.url(), 'kept'), 'value')
    await again.stop()
  },
)

quota(
  'a full state: 507 over HTTP, an alarm, deletes work, and config set makes room',
  async () => {
    const data = temporaryDirectory()
    const node = start(data, ['--max-state', '1MiB'])
    await node.ready()
    const url = await node.url()
    const value = 'v'.repeat(100_000)
    let count = 0
    let answer = await put(url, `key-${count}`, value)
    while (answer.status === 200 && count < 20) answer = await put(url, `key-${++count}`, value)
    assert.is(answer.status, 507)
    assert.is(JSON.parse(answer.text).code, 'quota')
    assert.ok(count >= 6 && count <= 10, `${count} values`)
    const alarmed = async () => (await statusOf(url)).alarms.some(({ kind }) => kind === 'quota')
    assert.ok(await alarmed())
    assert.is((await http(url, '/v1/kv/key-0', { method: 'DELETE' })).status, 200)
    assert.is((await put(url, 'key-0', value)).status, 200)
    await node.kill()
    const again = start(data)
    await again.ready()
    const next = await again.url()
    assert.ok((await statusOf(next)).alarms.some(({ kind }) => kind === 'quota'))
    assert.is((await put(next, 'another', value)).status, 507)
    const raised = await raft(['config', 'set', 'max-state=2MiB', '--data', data])
    assert.is(raised.code, 0, raised.stderr)
    assert.is((await put(next, 'another', value)).status, 200)
    await again.stop()
  },
)

quota.run()
