// timeout: 600 s
// long
/** One machine, then a stand-by, a laptop and a third. */
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { whyNeeded } from '../../../cli/service/restart.ts'
import { Operator, printed, type Seen } from '../../stage/operator.ts'
import { canMount, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { eventually, type Running } from '../../support/process/harness.ts'

test.after.each(removeAll)
const withDisk = canMount() ? test : test.skip

const rolesOf = ({ members }: Seen): string =>
  members.map(({ name, role, isOftenAway }) => `${name}:${isOftenAway ? 'away' : role}`).join(' ')

class Home extends Operator {
  async begin(flags = ''): Promise<Running> {
    await this.run('raft-p2p topic > topic && head -c 300000 /dev/urandom > film')
    const first = await this.start('attic', `--expect 1 ${flags}`)
    await this.healthy('attic', 1)
    await this.run('raft-p2p invite > invitation && mv invitation topic')
    await this.run('raft-p2p bucket create films && raft-p2p files put film films/one')
    return first
  }

  start(name: string, flags = ''): Promise<Running> {
    return this.join(`raft-p2p join --topic-file topic --name ${name} --data ${name} ${flags}`)
  }

  ask(words: string, code: number | null = 0): Promise<string> {
    return this.run(`raft-p2p ${words} --data attic`, code)
  }

  async shows(text: string | RegExp): Promise<string> {
    const screen = await this.ask('status')
    assert.match(screen.replace(/\s+/g, ' '), text)
    return screen
  }

  settled(roles: string, at = 'attic'): Promise<Seen> {
    return this.until(
      at,
      (one) => rolesOf(one) === roles && one.objects?.missingCopies === 0 && one.leaderId,
    )
  }
}

test('with one voter, uploads go on while the stand-by is paused or off, and the copies follow', async () => {
  const home = new Home()
  await home.begin('--zone house')
  const cellar = await home.start('cellar', '--zone garden')
  await home.settled('attic:voter cellar:learner')
  await home.ask('bucket create safe')
  await home.ask('bucket set safe --zones 2')
  cellar.signal('SIGSTOP')
  await home.ask('files put film films/two')
  await cellar.kill()
  await home.ask('files put film films/three')
  assert.match(await home.ask('files put film safe/one', 4), 'two zones')
  const screen = await home.shows(/\d KiB have one copy.*all writes since cellar went out of reach/)
  assert.match(screen, 'Uploads to safe fail')
  assert.match(screen.replace(/\s+/g, ' '), '`raft-p2p files check --one-copy')
  assert.match(
    await home.ask('files check --one-copy'),
    /attic +films\/three\nattic +films\/two\n2 objects/,
  )

  await home.start('cellar')
  const { clusterId } = await home.settled('attic:voter cellar:learner')
  assert.match(await home.ask('files check --one-copy'), '0 objects have only one copy')
  await home.run(
    `raft-p2p stop attic && raft-p2p stop cellar && raft-p2p recover --data cellar --confirm ${clusterId?.slice(0, 8)}`,
  )
  await home.start('cellar')
  await home.until('cellar', ({ leaderId }) => leaderId)
  for (const key of ['one', 'two', 'three'])
    await home.run(`raft-p2p files get films/${key} ${key} --data cellar && cmp film ${key}`)
})

test('the first copy is progress with the time left, and its stand-by can be spared', async () => {
  const home = new Home()
  await home.begin('--repair-rate 256KiB')
  await home.run('head -c 60000000 /dev/urandom > long && raft-p2p files put long films/long')
  await home.start('cellar', '--repair-rate 256KiB')
  const { findings } = await home.until('attic', ({ objects }) => objects?.repair?.bytesPerSecond)
  assert.is(findings.find(({ kind }) => kind === 'copies-missing')?.severity, 'notice')
  await home.shows(/Files are being copied: \d+ MiB are left, and at .*\/s that takes about \d/)
  await home.ask('status --check', 1)
  assert.is(whyNeeded(await home.until('cellar', ({ objects }) => objects?.repair)), null)
})

withDisk('at each size, status says what a loss costs, and its next step works', async () => {
  const home = new Home()
  await home.begin()
  const alone = await home.shows('If attic is lost, all data is gone: there is no backup.')
  await home.run(printed(alone, 'raft-p2p backup').replace('<target>', 'vault'))
  await home.until('attic', ({ backup }) => backup?.isBesideData)
  const beside = await home.shows('all data is gone: the backup is on the same disk.')
  await home.run(printed(beside, 'raft-p2p backup').replace('<target>', smallDisk(50e6)))
  await home.until('attic', ({ backup }) => backup?.ageMs != null)
  await home.shows(/If attic is lost, the backup of .* ago is left.* Add a second machine/)
  await home.start('cellar')
  await home.settled('attic:voter cellar:learner')
  await home.shows(/stops until you recover it on cellar.* Add a third machine/)
  await home.start('shed')
  await home.settled('attic:voter cellar:voter shed:voter')
  await home.shows(/the cluster goes on, and no data is lost.* raft-p2p alerts set/)
  await home.ask('members remove shed')
  await home.shows(/If attic or cellar is lost, the cluster stops.* Add a third machine/)
})

test('a laptop that is marked by the hint loses its vote to a later server, and raises no alert', async () => {
  const alerts: string[] = []
  const hook = createServer(async (request, answer) => {
    const { state, kind } = (await json(request)) as Record<string, string>
    if (kind !== 'disk-slow' && kind !== 'test') alerts.push(`${state} ${kind}`)
    answer.writeHead(200, { connection: 'close' }).end()
  }).unref()
  const home = new Home()
  await home.begin()
  await home.start('cellar')
  await home.settled('attic:voter cellar:learner')
  let laptop = await home.start('laptop')
  await home.settled('attic:voter cellar:voter laptop:voter')
  await home.ask(`alerts set http://127.0.0.1:${await listenOnLoopback(hook)}/ --after 3s`)
  await laptop.kill()
  await eventually('the alerts', () => alerts.length === 2)
  await home.run(printed(await home.shows('DEGRADED'), 'raft-p2p members away'))
  await home.settled('attic:voter cellar:learner laptop:away')
  await eventually('their ends', () => alerts.length === 4)
  assert.equal(alerts.splice(0).slice(2).sort(), [
    'resolved copies-missing',
    'resolved member-down',
  ])

  laptop = await home.start('laptop')
  await home.settled('attic:voter cellar:learner laptop:away', 'laptop')
  assert.match(await home.ask('members promote laptop', 1), 'members away 3 --off')
  await home.run('raft-p2p files put film films/two --data laptop')
  assert.not.match(await home.ask('files where films/two'), 'laptop')
  assert.match(await home.ask('files where films/one'), 'laptop')
  await home.start('shed')
  await home.settled('attic:voter cellar:voter laptop:away shed:voter')
  await home.until('attic', ({ objects }) => objects?.disks[2]?.bytes === 0)
  await laptop.kill()
  await home.ask('files remove films/two')
  await sleep(8000)
  await home.until('attic', ({ objects }) => objects?.chunks === 1)
  await home.until('attic', ({ health }) => health === 'healthy')
  await home.ask('status --check')
  assert.equal(alerts, [])
})

test('a first machine with --away hands its vote and its files to the second', async () => {
  const home = new Home()
  const attic = await home.begin('--away')
  await home.start('cellar')
  await home.settled('attic:away cellar:voter')
  await attic.kill()
  await home.run('raft-p2p files get films/one one --data cellar && cmp film one')
  await home.run('raft-p2p members away attic --off --data cellar')
  await home.start('attic', '--away')
  await home.settled('attic:learner cellar:voter')
  await home.start('laptop', '--away')
  await home.settled('attic:learner cellar:voter laptop:away')
  const leave = 'raft-p2p leave --data cellar'
  await home.run(printed(await home.run(leave, 1), 'raft-p2p members promote').replace('`', ''))
  await home.run(leave)
  await home.settled('attic:voter laptop:away')
})

test('with leave --one-voter, the newer of the two that stay may be off', async () => {
  const home = new Home()
  await home.begin()
  const cellar = await home.start('cellar')
  await home.settled('attic:voter cellar:learner')
  await home.start('shed')
  await home.settled('attic:voter cellar:voter shed:voter')
  const leave = 'raft-p2p leave --data shed'
  assert.match(await home.run(`${leave} --dry-run`), 'stops whenever either is off')
  assert.match(await home.run(`${leave} --one-voter`), 'attic has the only vote')
  await home.settled('attic:voter cellar:learner')
  await cellar.kill()
  await home.run('raft-p2p files put film films/two --data attic')
})

test.run()
