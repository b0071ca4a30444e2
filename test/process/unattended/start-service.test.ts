// timeout: 400 s
// long
/** The service that `start` advises, from an installed archive and with a real systemd. */
import { cpSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { cleanUp, eventually, ROOT } from '../../support/process/harness.ts'
import { areInstalled } from '../etcd/programs.ts'
import { standInArchive } from '../package/stand-in-archive.ts'
import { Machine } from './machine.ts'
import { hasOwnNetwork } from './visitor.ts'

const withSystemd = hasOwnNetwork() && areInstalled('systemd-nspawn') ? test : test.skip
const INSTALL = `sh /opt/raft-p2p/scripts/archives/install.sh /srv/*.tar.gz --prefix 'my tools'`
const RAFT = `~/'my tools/bin/raft-p2p'`
let machine: Machine
test.after(async () => {
  await machine?.powerOff()
  await cleanUp()
})

withSystemd('it takes over the node with its flags, and follows an upgrade', async () => {
  machine = new Machine('attic')
  const top = join(machine.root, 'srv/top')
  cpSync(process.execPath, join(top, 'runtime/node'))
  for (const name of ['dist', 'package.json'])
    cpSync(join(ROOT, name), join(top, name), { recursive: true })
  symlinkSync('/opt/raft-p2p/node_modules', join(top, 'node_modules'))
  standInArchive(join(machine.root, 'srv'))
  await machine.boot()
  await machine.run('sudo', 'loginctl enable-linger ops && systemctl start user@1000')
  const run = (line: string) => machine.run('user', line)
  await run(INSTALL)
  const byHand = machine.start(
    'user',
    `RAFT_P2P_ZONE=attic ${RAFT} start --no-lan --listen 127.0.0.1:7705`,
  )
  await eventually(
    () => byHand.tail(),
    () => byHand.stdout.includes('invitation.txt'),
  )
  await run(`${RAFT} put a kept`)

  const installed = await run(printed(byHand.stdout, `${RAFT} service`))
  assert.not.match(installed, 'warning')
  assert.match(
    installed,
    '--listen=127.0.0.1:7705 --dht=off --no-lan --s3 --zone=attic --functions',
  )
  assert.is((await byHand.ended()).code, 0)
  // With an invitation, the service founds nothing if its data is lost.
  assert.match(await run('cat .config/raft-p2p/topic'), /^rp1\w+\.\w{32}\n$/)
  assert.not.match(await run('cat .config/systemd/user/raft-p2p.service'), '/versions/')

  await run(printed(await run(INSTALL), 'For a service: ').slice(15))
  const pid = 'XDG_RUNTIME_DIR=/run/user/1000 systemctl --user show -P MainPID raft-p2p'
  assert.is(
    await run(`readlink /proc/$(${pid})/exe`),
    await run(`readlink -f 'my tools/lib/raft-p2p/current/runtime/node'`),
  )
  assert.is(await run(`${RAFT} get a`), 'kept')

  await run(`${RAFT} service uninstall`)
  const byPath = `'/home/ops/my tools/bin/raft-p2p' service`
  await machine.run('sudo', `${byPath} install --no-lan --s3`)
  assert.is(await run(`${RAFT} get a`), 'kept')
  assert.match(await machine.run('sudo', `${byPath} uninstall`), `sudo ${byPath} install`)
})

test.run()
