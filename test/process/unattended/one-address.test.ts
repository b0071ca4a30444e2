// timeout: 300 s
// long
/** The guide's configuration for keepalived, on three machines of one LAN. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import { agreed, eventually, ROOT, temporaryDirectory } from '../../support/process/harness.ts'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'
import { closeLan, openLan, paste, start } from '../nat/lan.ts'

const ADDRESS = '192.168.1.50'
const guide = readFileSync(join(ROOT, 'docs/guide/remote-access.md'), 'utf8')
const inLab = natLabAllowed() && areInstalled('keepalived') ? test : test.skip

test.after(closeLan)

inLab('the address leaves a node that is killed', async () => {
  const machines = await openLan()
  const visitor = machines[0].addNeighbour()
  const nodes = machines.map((machine) => start(machine, '--expect 3'))
  await agreed(nodes)
  const config = fileWith(/global_defs[^`]+/.exec(guide)?.[0] ?? '')
  const keepers = machines.map((machine) => {
    const pid = join(temporaryDirectory(), 'pid')
    return machine.run(['keepalived', '-nlP', '-f', config, '-p', pid, '-r', `${pid}2`])
  })
  const served = () =>
    eventually(
      () => keepers.map((one) => one.tail()).join('\n'),
      async () => {
        const curl = `curl -s -m 2 -o /dev/null -w %{http_code} http://${ADDRESS}:7700/readyz`
        return (await paste(visitor, curl, null)) === '200' || pause(500, false)
      },
    )
  try {
    await served()
    const addresses = await Promise.all(machines.map((machine) => paste(machine, 'ip address')))
    const holder = nodes[addresses.findIndex((text) => text.includes(ADDRESS))]
    if (holder === undefined) throw new Error(`no machine has ${ADDRESS}`)
    await holder.kill()
    await served()
  } finally {
    await Promise.all(keepers.map((one) => one.stop()))
  }
})

test.run()
