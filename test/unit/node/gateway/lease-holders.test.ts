/**
 * Leases that end with their process: what the kernel must say first, and how a client could lie.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../../client/node.ts'
import { type Processes, SYSTEM_PROCESSES } from '../../../../node/gateway/access/processes.ts'
import { HOLD_LEASES } from '../../../../protocol/protocol.ts'
import {
  bytes,
  closeLabs,
  type Lab,
  openLab,
  TestClient,
  TOKENS,
} from '../../../support/gateway-lab.ts'
import { eventually } from '../../../support/wait.ts'

const isLinux = process.platform === 'linux'
const TTL_MS = 60_000
const OTHER_PID = 4711

/** Lets a test decide which processes are alive. Questions about sockets go to the real kernel. */
class Table implements Processes {
  readonly gone = new Set<number>()
  readonly known = new Set<number>()
  looks = 0
  /** The kernel's answers are delayed until this promise resolves. */
  owning: Promise<void> = Promise.resolve()

  async owns(pid: number, inode: number): Promise<boolean> {
    await this.owning
    return SYSTEM_PROCESSES.owns(pid, inode)
  }

  async identify(pid: number) {
    this.known.add(pid)
    return { pid, start: '1' }
  }

  async isGone({ pid }: { readonly pid: number }): Promise<boolean> {
    this.looks++
    return this.gone.has(pid)
  }
}

const children: ChildProcess[] = []
const clients: Client[] = []

async function open(lab: Lab): Promise<Client> {
  const client = await connect(`ws://127.0.0.1:${lab.port}`)
  clients.push(client)
  return client
}

async function leasesOf(client: Client): Promise<number[]> {
  return (await client.leases()).leases.map(({ lease }) => lease)
}

async function tell(client: TestClient, args: unknown): Promise<unknown> {
  const json = bytes(JSON.stringify(args))
  const [id = 0] = client.send({ type: 'admin', name: bytes(HOLD_LEASES), json })
  const answer = await client.answerTo(id)
  if (answer.type !== 'json') return (await client.errorOf(id)).code
  return JSON.parse(new TextDecoder().decode(answer.json))
}

const holders = suite('lease holders')

holders.after.each(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL')
  for (const client of clients.splice(0)) client.close()
  await closeLabs()
})

/**
 * A holder whose connection has ended, after the node has learned its process and `others`, and a
 * client that looks on.
 */
async function left(
  processes: Table,
  hold: (client: Client) => Promise<unknown>,
  others: readonly number[] = [],
) {
  const lab = await openLab({ processes })
  const holder = await open(lab)
  const other = await open(lab)
  await hold(holder)
  const wanted = [process.pid, ...others]
  await eventually(
    'the process',
    () => wanted.every((pid) => processes.known.has(pid)) || undefined,
  )
  assert.is(processes.looks, 0, 'nothing is asked while the connection stands')
  holder.close()
  return { lab, other }
}

holders('a lease ends with its process, and no other one does', async () => {
  if (!isLinux) return
  const processes = new Table()
  processes.gone.add(process.pid)
  const { lab, other } = await left(processes, async (client) => {
    await client.grantLease(TTL_MS)
    const options = { endsWithProcess: true }
    await Promise.all([client.grantLease(TTL_MS, options), client.grantLease(TTL_MS, options)])
  })
  await eventually('both', () => lab.logged.length === 2 || undefined)
  assert.equal(await leasesOf(other), [1])
})

holders('a lease is granted when the node knows its process, however soon that dies', async () => {
  if (!isLinux) return
  const processes = new Table()
  let know = () => {}
  processes.owning = new Promise((resolve) => {
    know = resolve
  })
  const lab = await openLab({ processes })
  const holder = await open(lab)
  const other = await open(lab)
  const granted = holder.grantLease(TTL_MS, { endsWithProcess: true })
  while ((await leasesOf(other)).length === 0);
  know()
  await granted
  assert.ok(processes.known.has(process.pid))
})

holders('a closed connection proves nothing while the process lives', async () => {
  if (!isLinux) return
  const processes = new Table()
  const { lab, other } = await left(processes, (client) =>
    client.grantLease(TTL_MS, { endsWithProcess: true }),
  )
  await eventually('some looks', () => processes.looks > 3 || undefined)
  assert.equal(await leasesOf(other), [1])
  processes.gone.add(process.pid)
  await eventually('the end of the lease', () => lab.logged.length === 1 || undefined)
  assert.equal(await leasesOf(other), [])
})

holders('a lease of two processes lives until both are gone', async () => {
  if (!isLinux) return
  const processes = new Table()
  processes.gone.add(process.pid)
  const share = async (client: Client) => {
    const { lease } = await client.grantLease(TTL_MS)
    client.endLeaseWith(lease, [OTHER_PID])
  }
  const { lab, other } = await left(processes, share, [OTHER_PID])
  await eventually('some looks', () => processes.looks > 6 || undefined)
  assert.equal(await leasesOf(other), [1])
  processes.gone.add(OTHER_PID)
  await eventually('the end of the lease', () => lab.logged.length === 1 || undefined)
  assert.equal(await leasesOf(other), [])
})

holders('a client cannot name the process of another one, or one elsewhere', async () => {
  if (!isLinux) return
  const processes = new Table()
  for (const pid of [process.ppid, OTHER_PID, process.pid]) processes.gone.add(pid)
  const lab = await openLab({ processes })
  const other = await open(lab)
  const { lease } = await other.grantLease(TTL_MS)
  for (const pid of [process.ppid, 2 ** 40]) {
    const liar = await new TestClient(lab).open()
    assert.is(await tell(liar, { pid, leases: [[lease]] }), false)
    // The first pid is final.
    assert.is(await tell(liar, { pid: process.pid, leases: [[lease]] }), false)
    liar.socket.terminate()
    await liar.closed()
  }
  const reader = await new TestClient(lab, { protocols: ['raft-p2p.v1', `token.${TOKENS.read}`] })
  await reader.open()
  assert.is(await tell(reader, { pid: process.pid, leases: [[lease]] }), 'unauthorised')
  const client = await new TestClient(lab).open()
  for (const args of [
    null,
    { pid: process.pid },
    { pid: -1, leases: [] },
    { pid: '1/../self', leases: [] },
    { pid: process.pid, leases: [[]] },
    { pid: process.pid, leases: [[lease, 0]] },
    { pid: process.pid, leases: [[lease, ...Array.from({ length: 17 }, () => 1)]] },
    { pid: process.pid, leases: Array.from({ length: 1001 }, () => [lease]) },
  ]) {
    assert.is(await tell(client, args), 'bad-request', JSON.stringify(args))
  }
  assert.is(await tell(client, { pid: process.pid, leases: [] }), 'changes')
  client.socket.terminate()
  await client.closed()
  assert.equal(await leasesOf(other), [lease])
  assert.is(processes.looks, 0)
})

holders('a state machine without leases is never asked to end one', async () => {
  const lab = await openLab({ keyValue: false })
  const client = await new TestClient(lab).open()
  assert.is(await tell(client, { pid: process.pid, leases: [[1]] }), false)
})

holders('the client tells the next node when it has lost the first one', async () => {
  if (!isLinux) return
  const first = new Table()
  const second = new Table()
  const labs = [await openLab({ processes: first }), await openLab({ processes: second })]
  const client = await connect(labs.map(({ port }) => `ws://127.0.0.1:${port}`))
  clients.push(client)
  await client.grantLease(TTL_MS, { endsWithProcess: true })
  await eventually('the process', () => first.known.size > 0 || undefined)
  assert.is(second.known.size, 0)
  await labs[0]?.gateway.close()
  await eventually('the process, elsewhere', () => second.known.has(process.pid) || undefined)
})

const life = suite('the life of a process')

life.after.each(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL')
})

/** Prints the id of a process, and is ready then. */
async function pidOf(script: string): Promise<{ child: ChildProcess; pid: number }> {
  const child = spawn('/bin/sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'] })
  children.push(child)
  let text = ''
  child.stdout?.on('data', (chunk) => {
    text += chunk
  })
  const pid = await eventually('a pid', () => Number(/^(\d+)\n/.exec(text)?.[1]) || undefined)
  return { child, pid }
}

async function identityOf(pid: number) {
  const identity = await SYSTEM_PROCESSES.identify(pid)
  if (identity === null) throw new Error(`no process ${pid}`)
  return identity
}

life('a running and a frozen process are there, a killed one is not', async () => {
  if (!isLinux) return
  const { child, pid } = await pidOf('echo $$; exec sleep 600')
  const identity = await identityOf(pid)
  assert.is(await SYSTEM_PROCESSES.isGone(identity), false)
  child.kill('SIGSTOP')
  assert.is(await SYSTEM_PROCESSES.isGone(identity), false)
  child.kill('SIGKILL')
  await eventually('the end', () => child.signalCode !== null || undefined)
  assert.is(await SYSTEM_PROCESSES.isGone(identity), true)
  assert.is(await SYSTEM_PROCESSES.identify(pid), null)
})

life('a process that only waits for its parent is gone', async () => {
  if (!isLinux) return
  // The parent execs a program that never reaps its child, which therefore stays a zombie.
  const { pid } = await pidOf('sleep 0.1 & echo $!; exec sleep 600')
  const identity = await identityOf(pid)
  let isGone = false
  await eventually('the end', () => {
    void SYSTEM_PROCESSES.isGone(identity).then((answer) => {
      isGone = answer
    })
    return isGone || undefined
  })
  assert.ok((await SYSTEM_PROCESSES.identify(pid)) !== null, 'the kernel still shows it')
})

life('a pid that was given again is another process', async () => {
  if (!isLinux) return
  const { pid, start } = await identityOf(process.pid)
  assert.is(await SYSTEM_PROCESSES.isGone({ pid, start }), false)
  assert.is(await SYSTEM_PROCESSES.isGone({ pid, start: String(Number(start) - 1) }), true)
})

life('a socket belongs to the process that has it open', async () => {
  if (!isLinux) return
  assert.is(await SYSTEM_PROCESSES.owns(process.pid, 2 ** 31), false)
  assert.is(await SYSTEM_PROCESSES.owns(2 ** 31, 1), false)
})

holders.run()
life.run()
