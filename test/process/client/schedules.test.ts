// long
/**
 * Schedules and the cursors of watches with the built library and real nodes, also beside the
 * library of the last release.
 */
import { pathToFileURL } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type * as Library from '../../../client/node.ts'
import {
  cleanUp,
  eventually,
  LIBRARY,
  type NodeOptions,
  Running,
  raft,
  startCluster,
} from '../../support/process/harness.ts'
import { haveRelease, importRelease, LAST_RELEASE } from '../../support/release.ts'

const test = suite('schedules of the built library')
const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip
const clients: Library.Client[] = []
let url = ''

test.before(async () => {
  url = await start({ args: ['--expect', '1', '--max-state', '64KiB'] })
})
test.after.each(() => {
  for (const client of clients.splice(0)) client.close()
})
test.after(cleanUp)

async function start(options: NodeOptions): Promise<string> {
  return (await startCluster(1, options)[0]?.ready()) ?? ''
}

async function open(at = url, library?: typeof Library): Promise<Library.Client> {
  const { connect }: typeof Library = library ?? (await import(pathToFileURL(LIBRARY).href))
  const client = await connect(at)
  clients.push(client)
  return client
}

function every(periodMs: number): Library.Ticks {
  return { nextRun: (after) => new Date((Math.floor(+after / periodMs) + 1) * periodMs) }
}

test('close() ends a schedule, and the process exits', async () => {
  const script = `const { connect } = await import(${JSON.stringify(pathToFileURL(LIBRARY))})
    const db = await connect('${url}')
    const ended = db.schedule('yearly', '@yearly', () => {})
    while ((await db.get('schedule/yearly')) === null);
    db.close()
    await ended
    console.log('resolved')`
  const program = new Running({ command: [process.execPath, '--input-type=module', '-e', script] })
  assert.equal([(await program.ended()).code, program.stdout], [0, 'resolved\n'], program.tail())
})

test('the time zone decides when a tick is due, and an impossible date is refused', async () => {
  const db = await open()
  // The present hour in Tokyo, and the next.
  const hours = [9, 10].map((offset) => (new Date().getUTCHours() + offset) % 24).join()
  let runs = 0
  const end = new AbortController()
  const options = { timezone: 'Asia/Tokyo', signal: end.signal }
  const ended = db.schedule('tokyo', `* * ${hours} * * *`, () => runs++, options)
  await eventually('a tick', () => runs > 0).finally(() => end.abort())
  await ended
  const never = await db.schedule('never', '0 0 31 4 *', () => {}).catch(String)
  assert.match(String(never), /TypeError.*matches no date/)
})

test('a full state is reported, and the schedule goes on when there is room', async () => {
  const db = await open()
  const ran: number[] = []
  const told: unknown[] = []
  const onError = (error: unknown) => told.push((error as Library.RaftError).code)
  for (let at = 0, bytes = 4096; bytes >= 1; at++) {
    await db.put(`filler/${at}`, 'x'.repeat(bytes)).catch(() => (bytes >>= 2))
  }
  const ended = db.schedule('with too little room', every(100), ({ at }) => ran.push(+at), {
    onError,
  })
  ended.catch((error) => told.push(error))
  await eventually('the report', () => told.length > 0).finally(() =>
    db.deleteRange({ prefix: 'filler/' }),
  )
  assert.equal(told, ['quota'])
  await eventually('ticks', () => ran.length > 1)
})

withRelease(
  'both libraries share a schedule: each tick runs once, in turn or at a time',
  async () => {
    const dbs = [await open(), await open(url, await importRelease(LAST_RELEASE, 'client/node.js'))]
    const ran: { atMs: number; by: number }[] = []
    const ends = dbs.map(() => new AbortController())
    const ended = dbs.map((db, by) => {
      // One is busy at the next tick, so that the other gets its turn.
      const work = ({ at }: Library.Tick) => {
        const count = ran.push({ atMs: +at, by })
        return new Promise((resolve) => setTimeout(resolve, count % 5 === 0 ? 80 : 0))
      }
      return db.schedule('shared', every(50), work, {
        lateMs: Number.POSITIVE_INFINITY,
        signal: ends[by]?.signal,
      })
    })
    const shares = () => [0, 1].map((one) => ran.filter(({ by }) => by === one).length)
    await eventually(
      () => `ticks on both: ${shares()}`,
      () => ran.length >= 40 && Math.min(...shares()) >= 3,
    )
    for (const end of ends) end.abort()
    await Promise.all(ended)
    const times = ran.map(({ atMs }) => atMs).sort((a, b) => a - b)
    assert.equal(
      times,
      times.map((_, at) => (times[0] ?? 0) + 50 * at),
    )
  },
)

test('the command watches from a cursor inside one revision', async () => {
  const db = await open()
  for (const key of 'abcde') await db.put(`k/${key}`, '')
  const { revision } = await db.deleteRange({ prefix: 'k/' })
  const watch = async (from: string, limit: string): Promise<{ key: string; cursor: string }[]> => {
    const args = ['watch', 'k/', '--from', from, '--limit', limit, '--cursors', '--json']
    const { stdout } = await raft([...args, '--connect', url])
    return stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
  }
  const first = await watch(String(revision), '2')
  const rest = await watch(first.at(-1)?.cursor ?? '', '3')
  assert.is([...first, ...rest].map(({ key }) => key).join(), 'k/a,k/b,k/c,k/d,k/e')
})

test.run()
