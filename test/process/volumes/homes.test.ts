// timeout: 600 s
// long
/** `run` in three homes behind NAT on thin lines, and on machines that have no node. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { eventually, leaderOf, TOPIC } from '../../support/process/harness.ts'
import { type NatMachine, natLabAllowed } from '../../support/process/nat-lab.ts'
import { story } from '../../support/story.ts'
import {
  buildTown,
  HOME_LINE,
  HOMES,
  type Home,
  moveIn,
  removeTowns,
  type Town,
} from '../homes/three-homes.ts'
import { failOver, type Machine, machineAt, mayMount, primaryOf } from './lab.ts'

const step = story(mayMount() && natLabAllowed() ? test : test.skip)
test.after(removeTowns)

/** The fourth line is that of the town's server. */
const LINES = [...HOMES, HOMES.length]

let town: Town
let homes: [Home, Home, Home]
let machines: Machine[]

const hostOf = (machine: Machine) => homes[machines.indexOf(machine)]?.host

/** At 5 Mbit/s, these 4 MB fill an uplink for twice as long as the lease of 3 s lasts. */
async function writeLarge(primary: Machine, replica: Machine): Promise<string> {
  const before = primary.run.stderr
  await town.lines.set(LINES, { uplinkMbit: 5 })
  const hash = await replica.sh('head -c 4000000 /dev/urandom | tee large | md5sum', 120_000)
  await town.lines.set(LINES, HOME_LINE)
  assert.is(await replica.sh('md5sum < large'), hash)
  assert.is(primary.run.stderr, before)
  return hash
}

/** Makes `wanted` the primary, and the running ones of the others its replicas. */
async function promote(wanted: Machine): Promise<void> {
  const others = machines.filter((one) => one !== wanted)
  await Promise.all(others.map(({ run }) => run.stop()))
  await primaryOf([wanted])
  for (const one of others) one.start()
  assert.is(await primaryOf([wanted, ...others]), wanted)
}

step('three homes agree on one primary', async () => {
  town = await buildTown('keep')
  homes = await moveIn(town)
  machines = await Promise.all(homes.map(({ host, node }) => machineAt(host, node)))
  for (const one of machines) one.start()
  await (await primaryOf(machines)).sh('echo shared > value')
  for (const one of machines) assert.is(await one.sh('cat value'), 'shared\n')
})

for (const place of ['the leader', 'a follower']) {
  step(
    `a primary at ${place} keeps its lease in a large write, and then loses its line`,
    async () => {
      const leader = await leaderOf(homes.map(({ node }) => node))
      const isThere = ({ node }: Machine) => (node === leader) === (place === 'the leader')
      const primary = machines.find(isThere) as Machine
      const replica = machines.find((one) => one !== primary) as Machine
      await promote(primary)
      const hash = await writeLarge(primary, replica)
      await failOver(machines, () => hostOf(primary)?.cut())
      assert.is(await replica.sh('md5sum < large'), hash)
      await primary.says('no longer the primary')
      await replica.sh('echo later > value')
      hostOf(primary)?.heal()
      await eventually('its return', () => primary.role === 'a replica', 90_000)
      assert.is(await primary.sh('cat value'), 'later\n')
    },
  )
}

/** The guest serves as a replica, as a successor, and as a primary that is then ended. */
async function visit(place: NatMachine, flags: string[], end?: () => void): Promise<void> {
  const guest = await machineAt(place, homes[0].node)
  guest.start([...flags, '--bootstrap', town.bootstrap])
  await guest.says('a replica')
  const primary = await primaryOf(machines)
  await Promise.all(machines.filter((one) => one !== primary).map(({ run }) => run.stop()))
  await failOver([guest, primary])
  for (const one of machines) one.start()
  assert.is(await primaryOf([guest, ...machines]), guest)
  const hash = await writeLarge(guest, primary)
  await failOver([guest, ...machines], end)
  assert.is(await primary.sh('md5sum < large'), hash)
}

step(
  'a machine on a thin line without a node needs only a roaming token for the volume',
  async () => {
    const grants = '--write volumes/notes/ --write-bucket vol-notes'
    const token = await homes[0].run(`user add notes --roaming ${grants}`.split(' '))
    await visit(town.server, ['--token', token.trim()], () => town.server.cut())
  },
)

step('a machine behind NAT without a node needs only the topic', () =>
  visit(homes[2].host.addNeighbour(), ['--topic', TOPIC]),
)

test.run()
