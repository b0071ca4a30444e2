// timeout: 400 s
// long
/** Real nodes of which n3 is behind a slow line that drops. Needs root and iproute2. */
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Scene } from '../../stage/scene.ts'
import { eventually, Running } from '../../support/process/harness.ts'
import { createLab, type Lab, namespacesAllowed } from '../../support/process/netns.ts'

const line = suite('a bad line')
const scene = new Scene()
let lab: Lab

/**
 * Puts values of 1 MB, and then small ones twenty times a second, until it is ended. It also keeps
 * a member that is behind at `backlog` MB or a little more, so that the state lasts however long a
 * command takes to start.
 */
const WRITER = `
  const [url, large, keys, backlog] = process.argv.slice(1)
  const put = (key, body) => fetch(url + '/v1/kv/' + key, { method: 'PUT', body }).then((one) => one.text())
  for (let at = 0; at < large; at++) await put(at % keys, 'x'.repeat(1e6))
  console.log('written')
  setInterval(() => put('small', 'x'), 50)
  while (backlog > 0) {
    await new Promise((resolve) => setTimeout(resolve, 2000))
    const { reports = [] } = await (await fetch(url + '/v1/status')).json()
    const behind = reports.flatMap((report) => report.behind ?? [])
    if (behind.length > 0 && behind.every(({ bytes }) => bytes < backlog * 1e6)) await put(0, 'x'.repeat(1e6))
  }`

async function write(large: number, keys: number, backlog = 0): Promise<Running> {
  const { prefix = [], address } = lab.hosts[0] ?? {}
  const program = [process.execPath, '--input-type=module', '-e', WRITER]
  const writer = new Running({
    command: [...prefix, ...program, 'http://127.0.0.1:7700', `${large}`, `${keys}`, `${backlog}`],
  })
  await eventually(
    () => `writes at ${address}: ${writer.tail()}`,
    () => writer.stdout.includes('written'),
  )
  return writer
}

line.before(async () => {
  if (!namespacesAllowed()) return
  lab = await createLab(3)
  scene.atEnd(() => lab.close())
  for (const [at, { prefix }] of lab.hosts.entries()) {
    scene.start(`n${at + 1}`, {
      prefix,
      listen: '0.0.0.0:7700',
      args: ['--snapshot-entries', '20'],
    })
  }
  await scene.found()
})
line.after(() => scene.close())

const withLab = namespacesAllowed() ? line : line.skip

withLab(
  'a voter that is megabytes behind makes the cluster degraded, with the time that it needs',
  async () => {
    lab.limit(2, '2mbit')
    const writer = await write(8, 8, 6)
    const backlog =
      /^DEGRADED.*one more failure stops writes.*n3 is \d\.\d MiB behind.* needs about \d\d s/
    for (const name of ['n2', 'n3']) {
      let text = ''
      await eventually(
        () => text,
        async () => {
          text = (await scene.run(name, 'status')).stdout.replaceAll(/\s+/g, ' ')
          return backlog.test(text)
        },
      )
    }
    await writer.kill()
    lab.limit(2, '1gbit')
    await scene.healthy()
  },
)

withLab(
  'a snapshot is finished over a line that drops, although newer ones are taken',
  async () => {
    await lab.cut(2)
    // More than the tail that the log keeps. The snapshot has 8 MB, and takes 16 s of the line.
    const writer = await write(24, 8)
    const { lastIndex } = await scene.until('n3', 'a status', (status) => status)
    await scene.until('n1', 'a compacted log', ({ firstIndex }) => firstIndex > lastIndex + 1)
    lab.limit(2, '4mbit')
    const { events } = scene.node('n3').running
    const isInstalled = (): boolean => events.some(({ event }) => event === 'snapshot.installed')
    for (let drops = 0; !isInstalled(); drops++) {
      assert.ok(drops < 10, 'the transfer begins again and again')
      await lab.cut(2)
      await scene.until('n1', 'a lost link', ({ members }) =>
        members.some(({ link }) => link === 'down'),
      )
      await lab.heal(2)
      await scene.until('n1', 'a link', ({ members }) =>
        members.every(({ link }) => link !== 'down'),
      )
      // The line is up for this time.
      await sleep(5000)
    }
    await writer.kill()
    await scene.healthy()
  },
)

line.run()
