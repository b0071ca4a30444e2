// timeout: 300 s
// long
/**
 * An open server, and two homes whose routers randomise ports: the homes are linked through the
 * server.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  DEADLINE_MS,
  type NodeProcess,
  runtimeCommand,
  TOPIC,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { formCluster, hasCarriers, Writer } from './homes.ts'
import { shareFile, withS3 } from './shared-file.ts'

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab
let server: NodeProcess
let homes: [NodeProcess, NodeProcess]

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

const host = (index: number) => lab.hosts[index] as NatHost

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['open', 'random', 'random', 'open', 'random'])
  const { nodes } = await formCluster(lab.hosts.slice(0, 3), [], withS3)
  ;[server, ...homes] = nodes as [NodeProcess, NodeProcess, NodeProcess]
})

inLab('they form a cluster', async () => {
  for (const home of homes) await hasCarriers(home, 'direct relayed')
})

inLab('a file that is put in one home is read in the other, over the relayed link', async () => {
  await shareFile(
    { machine: host(1), node: homes[0] },
    { machine: host(2), node: homes[1] },
    server,
  )
  await hasCarriers(homes[1], 'direct relayed')
})

inLab('a laptop that cannot reach the leader writes through the server', async () => {
  const [home] = homes
  const command = async (...args: string[]): Promise<string> => {
    const cluster = ['--topic', TOPIC, '--bootstrap', lab.bootstrap, '--timeout', '60s']
    const running = host(4).run([...runtimeCommand('node'), ...args, ...cluster])
    assert.is((await running.ended(3 * DEADLINE_MS)).code, 0, running.tail())
    return running.stdout
  }
  const { role, memberId } = await home.status()
  if (role !== 'leader') await command('leader', 'transfer', String(memberId))
  assert.match(await command('put', 'from', 'laptop'), /^OK/)
})

inLab('the relay is killed while another is there: no write is lost', async () => {
  const spare = host(3).start()
  await spare.ready()
  for (const home of homes) await hasCarriers(home, 'direct direct relayed')
  const writer = new Writer(homes[0])
  await writer.goesOn()
  await server.kill()
  for (const home of homes) await hasCarriers(home, 'direct down relayed')
  await writer.goesOn()
  await writer.finish([...homes, spare])
})

test.run()
