// timeout: 600 s
// long
/**
 * Homes of three and two members behind NAT. One is lost for good after `status` called that safe.
 */
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { S3_PORT } from '../../../options/config.ts'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  type NatMachine,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import {
  addUser,
  asAdmin,
  type Credentials,
  type RawRequest,
  raw,
} from '../../support/process/s3-cluster.ts'
import type { Home } from './shared-file.ts'

const inLab = natLabAllowed() ? test : test.skip
/** Placement is by chunk, so many small files cover it. The two largest have two chunks each. */
const SIZES = [0, 100, 2.2e6, 2.5e6, ...Array<number>(40).fill(20_000)]
const bodyOf = (at: number): Buffer => Buffer.alloc(SIZES[at % SIZES.length] ?? 0, `file ${at}`)
let lab: NatLab
let credentials: Credentials

test.after.each(async () => {
  await lab?.close()
  await cleanUp()
})

function start(machine: NatMachine, name: string): Home {
  const args = ['--expect', '5', '--name', name, '--s3', `127.0.0.1:${S3_PORT}`]
  return { machine, node: machine.start({ data: temporaryDirectory(), args }) }
}

async function run({ machine, node }: Home, line: string): Promise<string> {
  const running = machine.run([
    ...runtimeCommand('node'),
    ...line.split(' '),
    '--data',
    `${node.options.data}`,
  ])
  await running.ended()
  return running.stdout + running.stderr
}

async function send({ machine }: Home, request: RawRequest): Promise<Buffer> {
  const endpoint = await machine.door(S3_PORT)
  const attempt = async () => {
    const { status, body } = await raw(endpoint, credentials, request)
    return (status === 200 || status === 409) && body
  }
  return eventually(`an answer for ${request.path}`, attempt, 2 * DEADLINE_MS)
}

for (const lostSize of [3, 2]) {
  inLab(`every file outlasts the home of ${lostSize} members`, async () => {
    lab = await createNatLab(['keep', 'keep'])
    const [lost, kept] = [lostSize, 5 - lostSize].map((length, home) => {
      const host = lab.hosts[home] as NatHost
      return Array.from({ length }, (_, at) =>
        start(at === 0 ? host : host.addNeighbour(), `${['lost', 'kept'][home]}${at}`),
      )
    }) as [[Home, ...Home[]], [Home, Home, ...Home[]]]
    const [writer] = lost
    const nodes = [...lost, ...kept].map(({ node }) => node)
    const [status] = await agreed(nodes, 3 * DEADLINE_MS)
    credentials = await asAdmin(await leading(nodes), (admin) =>
      addUser(admin, 'family', { write: [{ bucket: '*' }] }),
    )
    await send(writer, { method: 'PUT', path: '/photos' })
    const upload = async (from: number): Promise<void> => {
      for (const at of SIZES.keys())
        await send(writer, { method: 'PUT', path: `/photos/${from + at}`, body: bodyOf(from + at) })
    }
    await upload(0)
    const commands = (await run(writer, 'doctor')).match(/layout set .*/g) ?? []
    assert.equal(commands.map((one) => one.match(/lost|kept/g)).sort(), [
      kept.map(() => 'kept'),
      lost.map(() => 'lost'),
    ])
    for (const command of commands) assert.match(await run(writer, command), 'is changed')
    await upload(SIZES.length)
    const safe = new RegExp(
      `\\(lost.*the quorum ${lostSize === 3 ? 'does not survive' : 'survives'}; the data survives`,
    )
    // The command costs a process each time, so it runs only once no chunk waits for a copy.
    const isSafe = async (): Promise<boolean> =>
      ((await writer.node.status()).zones?.every(({ waitingBytes }) => waitingBytes === 0) &&
        safe.test(await run(writer, 'status'))) ||
      sleep(500, false)
    await eventually(`${safe}`, isSafe, 2 * DEADLINE_MS)

    lab.hosts[0]?.cut()
    for (const { node } of lost) {
      await node.kill()
      rmSync(`${node.options.data}`, { recursive: true })
    }
    if (lostSize === 3) await recover(kept, `${status?.clusterId}`)
    for (let at = 0; at < 2 * SIZES.length; at++)
      assert.ok((await send(kept[0], { path: `/photos/${at}` })).equals(bodyOf(at)), `file ${at}`)
  })
}

/** Recovers on the survivor with the longest log, and lets the other one join again. */
async function recover([one, other]: [Home, Home, ...Home[]], oldId: string): Promise<void> {
  const isAhead = (await one.node.status()).lastIndex >= (await other.node.status()).lastIndex
  const [first, second] = isAhead ? [one, other] : [other, one]
  for (const { node } of [first, second]) await node.stop()
  const clusterId = /is now cluster (\w+)/.exec(
    await run(first, `recover --confirm ${oldId.slice(0, 8)}`),
  )?.[1]
  await run(second, 'rejoin')
  const args = ['--s3', `127.0.0.1:${S3_PORT}`]
  await agreed(
    [first, second].map(({ machine, node }) =>
      machine.start({ data: `${node.options.data}`, args, topic: `${TOPIC}.${clusterId}` }),
    ),
    2 * DEADLINE_MS,
  )
}

test.run()
