// timeout: 3600 s
// long
/** Five usual projects each lose their primary's machine five times, and go through a partition. */
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'
import { hasEngines, Lab, type Machine } from './lab.ts'
import { usualProjects } from './usual-projects.ts'

const soak = suite('usual projects')
const test = hasEngines('mariadbd', 'gitea', 'valkey-server') ? soak : soak.skip
const KILLS = Number(process.env.SOAK_KILLS ?? 5)
const WRITE_MS = 1000
let lab: Lab
let isOver = false

soak.after(async () => {
  isOver = true
  await lab?.close()
  await cleanUp()
})

test('no acknowledged write is missing, and their own checks pass', async () => {
  lab = await Lab.start()
  const projects = Object.entries(await usualProjects(lab)).map(([name, project]) => ({
    ...{ name, project, acknowledged: [] as number[], kills: 0, cuts: 0 },
  }))
  for (const { name, project } of projects) {
    await lab.raft(`deploy ${name} .`, { cwd: writeFiles(temporaryDirectory(), project.files) })
    if (project.setUp) await lab.raft([...project.setUp])
  }
  let away: Machine | null = null
  const other = () => lab.members.find((one) => one !== away) as Machine
  const writers = projects.map(async ({ project, acknowledged }) => {
    for (let number = 1; !isOver; number++) {
      await project.write(other(), number).then(
        () => acknowledged.push(number),
        () => {},
      )
      await sleep(WRITE_MS)
    }
  })
  const eachWrites = async () => {
    const counts = projects.map(({ acknowledged }) => acknowledged.length)
    const stalled = () =>
      projects.filter(({ acknowledged }, at) => acknowledged.length < Number(counts[at]) + 2)
    await eventually(
      () => `writes of ${stalled().map(({ name }) => name)}\n${lab.tails()}`,
      () => stalled().length === 0,
      180_000,
    )
  }
  for (;;) {
    await eachWrites()
    const due =
      projects.find(({ kills }) => kills < KILLS) ?? projects.find(({ cuts }) => cuts === 0)
    if (due === undefined) break
    const fault = due.kills < KILLS ? 'kills' : 'cuts'
    const victim = await lab.primaryOf(due.name)
    for (const one of projects) if ((await lab.primaryOf(one.name)) === victim) one[fault]++
    away = victim
    await (fault === 'kills' ? victim.pullPlug() : victim.host.cut())
    await eachWrites()
    await (fault === 'kills' ? victim.plugIn() : victim.host.heal())
    for (const { name } of projects)
      await eventually(
        () => `two current replicas of ${name}\n${lab.tails()}`,
        async () =>
          (await lab.volume(name))?.replicas.filter(({ behindMs }) => behindMs === 0).length ===
            2 || sleep(500, false),
        180_000,
      )
  }
  isOver = true
  await Promise.all(writers)
  for (const { name, project, acknowledged, kills, cuts } of projects) {
    const stored = (await project.read(other())).split('\n').map(Number)
    assert.equal(
      acknowledged.filter((one) => !stored.includes(one)),
      [],
      name,
    )
    await project.check(other())
    console.log(`${name}: ${acknowledged.length} writes, ${kills} kills, ${cuts} partitions`)
  }
})

soak.run()
