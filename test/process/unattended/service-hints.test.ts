// timeout: 400 s
// long
/** Hints about services, pasted on machines with a real systemd. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import { printed, type Seen } from '../../stage/operator.ts'
import { cleanUp, DEADLINE_MS, eventually } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
import { Machine } from './machine.ts'
import { hasOwnNetwork } from './visitor.ts'

const step = story(hasOwnNetwork() && areInstalled('systemd-nspawn') ? test : test.skip)
const USERS = 'XDG_RUNTIME_DIR=/run/user/1000 systemctl --user'
const flags = (name: string, port: number): string =>
  `--topic-file /home/ops/topic.txt --name ${name} --data /home/ops/${name} --no-lan --listen 127.0.0.1:${port} --peer ws://127.0.0.1:7701`
let machine: Machine

/** A line with sudo runs as root. */
const paste = (line: string): Promise<string> =>
  machine.run(line.startsWith('sudo ') ? 'sudo' : 'user', line.replace(/^sudo /, ''))
const shown = async (words: string): Promise<string> => {
  const { stdout, stderr } = await machine.attempt('user', `raft-p2p ${words}`)
  return stdout + stderr
}
function until(name: string, holds: (seen: Seen) => unknown): Promise<Seen> {
  let last = ''
  return eventually(
    () => `${holds}: ${last}`,
    async () => {
      last = await shown(`status --json --data ${name}`)
      return last.includes('"uptimeMs"') && holds(JSON.parse(last))
        ? JSON.parse(last)
        : sleep(500, false)
    },
    DEADLINE_MS / 2,
  )
}
test.after(async () => {
  await machine?.powerOff()
  await cleanUp()
})

step("a user's service, the system's, and a unit of the operator form a cluster", async () => {
  machine = new Machine('attic')
  writeFiles(machine.root, {
    'home/ops/topic.txt': randomTopic(),
    'etc/systemd/system/mine.service': `[Service]\nUser=ops\nEnvironment=PATH=/opt/bin\nExecStart=/opt/bin/raft-p2p join ${flags('n3', 7703)} --dht off\n`,
  })
  await machine.boot()
  await paste('sudo loginctl enable-linger ops && systemctl start user@1000 mine')
  await paste(`raft-p2p service install ${flags('n1', 7701)}`)
  await paste(`sudo raft-p2p service install ${flags('n2', 7702)}`)
  await until('n1', ({ reports, quorum }) => reports?.length === 3 && quorum.alive === 3)
})

const STOPS = [
  ['n1', 'n2', `${USERS} stop raft-p2p`, 'raft-p2p service restart'],
  ['n2', 'n1', 'sudo systemctl stop raft-p2p', 'sudo raft-p2p service restart'],
  ['n3', 'n1', 'sudo systemctl stop mine', 'sudo systemctl restart mine.service'],
] as const
for (const [name, other, stop, wanted] of STOPS) {
  step(`status starts ${name} with ${wanted}`, async () => {
    await until(other, ({ reports }) => reports?.length === 3)
    await paste(stop)
    // The launch of a member is shown once its last report has been dropped.
    const { findings } = await until(
      other,
      (seen) =>
        seen.reports?.length === 2 && seen.findings.some(({ kind }) => kind === 'member-down'),
    )
    const command = findings.find(({ kind }) => kind === 'member-down')?.steps[0]?.command
    await paste(`${command}`)
    // A service has another PATH than the shell, so it gives the program's path.
    assert.is(command?.replace('/opt/bin/', ''), wanted)
    await until(other, ({ quorum }) => quorum.alive === 3)
  })
}

step('a removed machine that is switched on idles, and the hints lead it back', async () => {
  await paste('sudo systemctl stop raft-p2p')
  await until('n1', ({ leaderId, quorum }) => leaderId !== null && quorum.alive === 2)
  await paste('raft-p2p members remove n2 --yes --data n1')
  await paste('sudo systemctl start raft-p2p')
  const hint = await eventually('the advice to rejoin', async () => {
    const text = await shown('status --data n2')
    return text.includes('raft-p2p rejoin') ? text : sleep(500, false as const)
  })
  // The unit would start it again after three seconds.
  await sleep(5000)
  assert.is(await paste('sudo systemctl show -P NRestarts raft-p2p'), '0\n')
  assert.match(await paste('sudo ! raft-p2p service restart'), 'raft-p2p rejoin')
  await paste(printed(await paste(printed(hint, 'raft-p2p rejoin')), 'sudo raft-p2p service'))
  await until('n1', ({ members }) => members.some(({ name }) => name === 'n2'))
})

step('doctor warns of a service that ends at logout', async () => {
  await paste('sudo loginctl disable-linger ops')
  const checks = await shown('doctor')
  assert.match(checks, '! service    the service ends when ops logs out')
  await paste(printed(checks, 'sudo loginctl'))
  assert.not.match(await shown('doctor'), '! service')
})

test.run()
