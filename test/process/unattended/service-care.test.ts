// timeout: 600 s
// long
/**
 * A service through a change of Node, a second install, a recovery and a restore, on a real
 * systemd.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { Machine } from './machine.ts'
import { hasOwnNetwork } from './visitor.ts'

const withSystemd = hasOwnNetwork() && areInstalled('systemd-nspawn') ? test : test.skip
const INSTALL = 'raft-p2p service install'
const UNIT = '/etc/systemd/system/raft-p2p.service'
const PID = 'systemctl show --property MainPID raft-p2p'
const FLAGS = '--no-lan --listen 127.0.0.1:7701'

const machines: Machine[] = []
test.after.each(() => Promise.all(machines.splice(0).map((one) => one.powerOff())).then(cleanUp))

async function booted(name: string): Promise<Machine> {
  const machine = new Machine(name)
  machines.push(machine)
  writeFiles(machine.root, {
    'home/ops/our ca.pem': LOCAL_CERTIFICATE.cert,
    'home/ops/node.json': { expect: 1 },
  })
  await machine.boot()
  await machine.run('user', 'raft-p2p topic > topic')
  return machine
}

async function shows(machine: Machine, command: string, pattern: RegExp): Promise<void> {
  let text = ''
  const look = async () => {
    text = (await machine.attempt('user', `raft-p2p ${command}`)).stdout
    return pattern.test(text) || sleep(1000, false)
  }
  await eventually(() => `${pattern} in ${text}`, look, 60_000)
}

/** Runs a printed command that begins with `sudo`. */
function paste(machine: Machine, output: string, more = ''): Promise<string> {
  return machine.run('sudo', `${printed(output, 'sudo ').slice('sudo '.length)} ${more}`)
}

withSystemd('a restart is refused if the node would not start again', async () => {
  const attic = await booted('attic')
  await attic.run(
    'sudo',
    `mkdir /opt/nvm && cp -P /opt/bin/* /opt/nvm && PATH=/opt/nvm:$PATH ${INSTALL} --topic-file topic --config node.json ${FLAGS}`,
  )
  await attic.run('user', 'raft-p2p put k v')
  const pid = await attic.run('sudo', PID)
  let refusal = ''
  for (const [cause, reason] of [
    ['cp node.json good.json && echo { > node.json', /trial.*node.json/],
    ['cp good.json node.json && rm /opt/nvm/raft-p2p', 'its script /opt/nvm/raft-p2p'],
    ['rm /opt/nvm/node', 'its runtime /opt/nvm/node'],
  ] as const) {
    refusal = await attic.run('sudo', `${cause} && ! raft-p2p service restart`)
    assert.is(await attic.run('sudo', PID), pid)
    assert.match(refusal, reason)
  }
  await shows(attic, 'doctor', /^! service .*\/opt\/nvm\/node/m)
  await paste(attic, refusal)
  await shows(attic, 'doctor', /^✓ service/m)
  assert.is(await attic.run('user', 'raft-p2p get k --connect ws://127.0.0.1:7701'), 'v')
})

withSystemd('a second install keeps each setting, or names it', async () => {
  const attic = await booted('attic')
  const odd = `--objects-dir '50% $HOME "ü"' --s3 --require-token --config node.json`
  await attic.run(
    'sudo',
    `NODE_EXTRA_CA_CERTS='our ca.pem' ${INSTALL} --topic-file topic ${FLAGS} ${odd}`,
  )
  const unit = () => attic.run('sudo', `cat ${UNIT}`)
  const first = await unit()
  assert.match(await attic.run('sudo', `cd / && ${INSTALL}`), 'already runs')
  assert.match(
    await attic.run('sudo', `${INSTALL} --without s3,NODE_EXTRA_CA_CERTS --dry-run`),
    /drops NODE_EXTRA_CA_CERTS=.*, --s3\n/,
  )
  assert.match(await attic.run('sudo', `! ${INSTALL} --without s4`), 'but has "s4"')
  assert.match(
    await attic.run('sudo', `! ${INSTALL} --tls-cert gone --tls-key gone`),
    'would not start',
  )
  assert.match(
    await attic.run('sudo', 'raft-p2p service uninstall --dry-run'),
    /secret stays .*\/etc\/raft-p2p\/topic.*raft-p2p leave/s,
  )
  assert.is(await unit(), first)
  await paste(attic, await attic.run('sudo', 'raft-p2p service uninstall'))
  assert.is(await unit(), first)
  await attic.run('sudo', `sed -i 's/^RestartSec=3/&\\nLimitNOFILE=9999/' ${UNIT}`)
  assert.match(
    await attic.run('sudo', `${INSTALL} --without s3 --listen 127.0.0.1:7709`),
    'drops --s3, LimitNOFILE=9999',
  )
  assert.is(await unit(), first.replace(' --s3', '').replace(':7701', ':7709'))
})

withSystemd(
  'a restore takes two commands and one, and those services survive a recovery',
  async () => {
    const attic = await booted('attic')
    const shed = await booted('shed')
    await attic.run('sudo', `${INSTALL} --topic-file topic --expect 1 --zone house ${FLAGS}`)
    await attic.run(
      'user',
      'raft-p2p put k v && raft-p2p bucket create films && raft-p2p files put /usr/bin/ls films/one',
    )
    await attic.run('user', 'raft-p2p backup schedule vault --key-file key')
    await shows(attic, 'backup list vault --key-file key', /^1\s/m)
    await attic.run('sudo', 'raft-p2p service uninstall && rm -r .local /etc/raft-p2p')

    // The topic is named only at the start, which must still find the restored directories.
    const { invitationFile } = JSON.parse(
      (
        await attic.attempt(
          'user',
          'raft-p2p backup restore vault --key-file key --take-over --objects-dir hdd --json',
        )
      ).stdout,
    )
    await attic.run('sudo', `${INSTALL} --topic-file topic ${FLAGS}`)
    writeFiles(shed.root, {
      'home/ops/invitation': await attic.run('user', `cat ${invitationFile}`),
    })
    await shed.run(
      'sudo',
      `${INSTALL} --topic-file invitation --no-lan --listen 127.0.0.1:7702 --peer ws://127.0.0.1:7701`,
    )
    await shows(shed, 'status', /^HEALTHY.*survives the loss of 1 member.*house \(attic/s)
    await shows(attic, 'backup list vault --key-file key', /^2\s/m)
    assert.is(await attic.run('user', 'raft-p2p get k --topic-file topic'), 'v')

    for (const one of [attic, shed]) await one.run('user', 'raft-p2p stop')
    await paste(
      shed,
      await shed.run('user', 'raft-p2p recover --confirm $(cut -d. -f2 invitation | cut -c1-8)'),
    )
    await paste(attic, await attic.run('user', 'raft-p2p rejoin'))
    await shows(attic, 'get k', /^v$/)
  },
)

test.run()
