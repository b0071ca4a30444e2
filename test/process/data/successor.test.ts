// timeout: 400 s
// long
/** The only voter stops when it meets the cluster that has replaced its own (rule 64). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator } from '../../stage/operator.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, put, type Running } from '../../support/process/harness.ts'

test.after.each(cleanUp)

class Home extends Operator {
  readonly ports: Record<string, number> = {}

  async start(name: string, flags = ''): Promise<Running> {
    for (const one of ['attic', 'cellar', 'shed']) this.ports[one] ??= await freePort()
    const peers = Object.values(this.ports).map((port) => `--peer ws://127.0.0.1:${port}`)
    return this.join(
      `raft-p2p join --topic-file topic --name ${name} --data ${name} --listen 127.0.0.1:${this.ports[name]} ${peers.join(' ')} ${flags}`,
    )
  }

  /** Starts a voter and its stand-by. Returns them, and the command that recovers a directory. */
  async begin() {
    await this.run('raft-p2p topic > topic')
    const attic = await this.start('attic', '--expect 1')
    await this.healthy('attic', 1)
    await this.run('raft-p2p put key first --data attic')
    const cellar = await this.start('cellar')
    const { clusterId } = await this.until('cellar', ({ keys }) => keys === 1)
    const recover = (data: string) =>
      this.run(`raft-p2p recover --data ${data} --confirm ${clusterId?.slice(0, 8)}`)
    return { attic, cellar, recover }
  }

  async lead(name: string): Promise<Running> {
    const node = await this.start(name)
    await this.until(name, ({ leaderId }) => leaderId)
    return node
  }
}

async function assertReplaced(node: Running): Promise<void> {
  assert.is((await node.ended()).code, 1, node.tail())
  assert.match(node.tail(), 'A recovery or restore has replaced the cluster of this node')
}

test('an old voter that starts beside its successor takes no write, then or later', async () => {
  const home = new Home()
  const { attic, cellar, recover } = await home.begin()
  await Promise.all([attic.kill(), cellar.kill()])
  await recover('cellar')
  const successor = await home.lead('cellar')
  let isRunning = true
  const statuses = new Set<number>()
  const writer = (async () => {
    for (; isRunning; await sleep(5))
      await put(`http://127.0.0.1:${home.ports.attic}`, 'key', 'lost').then(
        ({ status }) => statuses.add(status),
        () => {},
      )
  })()
  await assertReplaced(await home.start('attic')).finally(() => {
    isRunning = false
  })
  await writer
  assert.not(
    [...statuses].some((status) => status >= 200 && status < 300),
    `${[...statuses]}`,
  )

  await successor.stop()
  assert.match(
    await home.run('raft-p2p join --topic-file topic --data attic', 1),
    'has replaced the cluster of this node',
  )
  await home.lead('cellar')
  assert.match(await home.run('raft-p2p rejoin --data attic'), 'as a new member')
  await home.start('attic')
  await home.until('attic', ({ keys, members }) => keys === 1 && members.length === 2)
})

test('a voter that was only cut off stops, and its own data can go on instead', async () => {
  const home = new Home()
  const { attic, cellar, recover } = await home.begin()
  await cellar.kill()
  await home.run('raft-p2p put key second --data attic')
  await recover('cellar')
  const successor = await home.start('cellar')
  await assertReplaced(attic)
  await recover('attic')
  await successor.stop()
  await home.run('raft-p2p rejoin --data cellar')
  await home.lead('attic')
  await home.start('cellar')
  await home.until('cellar', ({ keys }) => keys === 1)
  assert.match(await home.run('raft-p2p get key --data cellar'), 'second')
})

test('a recovered copy of a linked stand-by and a plain restore stop nothing, but a take-over does', async () => {
  const home = new Home()
  const { attic, cellar, recover } = await home.begin()
  await cellar.stop()
  await home.run('cp -r cellar shed && raft-p2p snapshot save saved --data attic')
  await home.start('cellar')
  await home.until('attic', ({ members }) => members.every(({ link }) => link !== 'down'))
  for (const make of [
    () => recover('shed'),
    () => home.run('raft-p2p snapshot restore saved --data shed'),
  ]) {
    await make()
    const refusals = () => attic.events.filter(({ reason }) => reason === 'wrong-cluster').length
    const before = refusals()
    const other = await home.lead('shed')
    await home.until('attic', () => refusals() > before)
    await home.run('raft-p2p put key more --data attic')
    await other.stop()
    await home.run('rm -r shed')
  }
  await home.run(
    'raft-p2p backup init vault --no-encryption --data attic && raft-p2p backup run vault --no-encryption --data attic',
  )
  await home.run(
    'raft-p2p backup restore vault --no-encryption --take-over --topic-file topic --data shed',
  )
  await home.start('shed')
  await assertReplaced(attic)
})

test('neither rejoin nor the data of a former member takes the only vote away', async () => {
  const home = new Home()
  const { attic, cellar, recover } = await home.begin()
  const refusal = await home.run('raft-p2p rejoin --yes --data attic', 1)
  assert.match(refusal, 'this node is the only voter')
  assert.match(await home.run('raft-p2p leave --dry-run --data attic', 1), 'members promote')
  // The copy in shed never hears that its member has left.
  await cellar.stop()
  await home.run('cp -r cellar shed')
  const again = await home.start('cellar')
  await home.until('attic', ({ members }) => members.every(({ link }) => link !== 'down'))
  await home.run('raft-p2p members remove cellar --yes --data attic')
  await again.ended()
  for (const name of ['cellar', 'shed']) {
    assert.is((await recover(name)).includes('does not replace it'), name === 'cellar')
    const refusals = () => attic.events.filter(({ reason }) => reason === 'wrong-cluster').length
    const before = refusals()
    const other = await home.lead(name)
    await home.until('attic', () => refusals() > before)
    await home.run('raft-p2p put key more --data attic')
    await other.stop()
  }
  await home.run('raft-p2p put key last --data attic')
})

test('rejoin stops a voter only if the others are a majority', async () => {
  const home = new Home()
  await home.run('raft-p2p topic > topic')
  const [, , shed] = await Promise.all(['attic', 'cellar', 'shed'].map((name) => home.start(name)))
  await home.healthy('attic', 3)
  await home.run('raft-p2p rejoin --dry-run --data attic')
  await shed?.kill()
  await home.until('attic', ({ members }) => members.some(({ link }) => link === 'down'))
  assert.match(await home.run('raft-p2p rejoin --yes --data attic', 1), 'does not reach shed')
  await home.run('raft-p2p put key value --data attic')
  await home.run('raft-p2p stop --data attic && raft-p2p rejoin --data attic')
  await home.until(
    'cellar',
    ({ members }) => members.filter(({ link }) => link === 'down').length === 2,
  )
  await home.run('raft-p2p rejoin --yes --data cellar')
})

test.run()
