// timeout: 300 s
// long
/** `run` under an ordinary account, in containers that boot systemd. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { Machine as Container } from '../unattended/machine.ts'
import { hasOwnNetwork } from '../unattended/visitor.ts'
import { failOver, type Machine, machinesOf, mayMount, primaryOf, tokenForRun } from './lab.ts'

const contained = mayMount() && hasOwnNetwork() && areInstalled('systemd-nspawn') ? test : test.skip
const containers: Container[] = []
test.after.each(async () => {
  for (const one of containers.splice(0)) await one.powerOff()
  await cleanUp()
})

async function boot(name: string): Promise<Container> {
  const container = new Container(name)
  containers.push(container)
  await container.boot()
  await container.run('sudo', 'test -e /dev/fuse || mknod -m 666 /dev/fuse c 10 229')
  return container
}

contained('the program has the id of the account, also after a takeover', async () => {
  const machines = await machinesOf(2, 1)
  const [{ node }] = machines as [Machine]
  const token = await tokenForRun(machines[0] as Machine)
  const access = `--connect ${(await node.url()).replace('http', 'ws')} --token=${token}`
  for (const [at, machine] of machines.entries()) {
    const { host, port, target } = machine
    const container = await boot(`box${at}`)
    // ssh refuses an included file unless root or the user owns it.
    writeFiles(container.root, {
      'etc/ssh/ssh_config': 'Include ssh_config.d/*.conf\n',
      'etc/ssh/ssh_config.d/own.conf': 'Port 2222\n',
    })
    machine.bundle(`${container.root}/opt/program.mjs`)
    const program = `node /opt/program.mjs /home/ops/data ${target}`
    machine.run = container.start(
      'user',
      `exec raft-p2p run notes --volume data --port ${host}:${port}:${target} ${access} -- ${program}`,
    )
  }
  const identity = 'touch file; id -u; id -g; stat -c %u:%g file; grep CapEff /proc/self/status'
  const ordinary = `1000\n1000\n1000:1000\nCapEff:\t${'0'.repeat(16)}\n`
  assert.is(await (await primaryOf(machines)).sh(identity), ordinary)
  const primary = await primaryOf(machines)
  const container = containers[machines.indexOf(primary)] as Container
  const included = await primary.sh(
    'stat -c %u /etc/ssh/ssh_config.d/own.conf; cat /etc/ssh/ssh_config.d/own.conf',
  )
  assert.is(included, '1000\nPort 2222\n')
  await container.run('user', 'echo secret > ~/.config/raft-p2p/topic')
  assert.not.match(
    await primary.sh('umount ~/.config/raft-p2p; cat ~/.config/raft-p2p/topic'),
    'secret',
  )
  const former = await failOver(machines, (one) => containers[machines.indexOf(one)]?.powerOff())
  assert.is(await machines.find((one) => one !== former)?.sh(identity), ordinary)
})

contained('where user namespaces are refused, the hint names the switch that does it', async () => {
  const container = await boot('attic')
  // This kernel may have neither switch, so they and the refusal are stand-ins in the container.
  writeFiles(container.root, {
    'opt/bin/unshare': '#!/bin/sh\necho "unshare: Operation not permitted" >&2\nexit 1\n',
    'opt/bin/sysctl': '#!/bin/sh\necho "sysctl $*"\n',
    'etc/sysctl.d/.keep': '',
  })
  await container.run('sudo', 'chmod 755 /opt/bin/unshare /opt/bin/sysctl')
  await container.run('sudo', 'mount -t tmpfs none /proc/sys/kernel')
  const refusal = async (switches: string): Promise<string> => {
    await container.run('sudo', `cd /proc/sys/kernel; ${switches}`)
    const { code, stderr } = await container.attempt('user', 'raft-p2p run a --volume a -- true')
    assert.is(code, 1, stderr)
    assert.match(stderr, 'cannot make one: unshare: Operation not permitted')
    return stderr
  }
  assert.match(await refusal('true'), 'a kernel or container that allows user namespaces')
  const ubuntu = 'apparmor_restrict_unprivileged_userns'
  const debian = 'unprivileged_userns_clone'
  for (const [switches, setting] of [
    [`echo 1 >${ubuntu}; echo 1 >${debian}`, `kernel.${ubuntu}=0`],
    [`echo 0 >${ubuntu}; echo 0 >${debian}`, `kernel.${debian}=1`],
  ] as const) {
    const [, pasted] = /: sudo (.*)/.exec(await refusal(switches)) ?? []
    const done = await container.run('sudo', `${pasted} && cat /etc/sysctl.d/*.conf`)
    assert.is(done, `sysctl --system\n${setting}\n`)
  }
  assert.not.match(await refusal(`echo 1 >${debian}`), 'sudo')
})

test.run()
