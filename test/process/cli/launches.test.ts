// timeout: 400 s
// long
/** What the hints say of three nodes that `join` runs, when one is killed, and then removed. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator, printed, type Seen } from '../../stage/operator.ts'
import { cleanUp, type Running } from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'

const site = new Operator()
const nodes = new Map<string, Running>()
const SHED = join(site.home, 'my shed')
const joinLine = (name: string, data = name): string =>
  `raft-p2p join --topic-file topic --name ${name} --data '${data}' --max-clients 777 --zone ${name}`
const findingOf = ({ findings }: Seen, kind: string) => findings.find((one) => one.kind === kind)
const shedIn = ({ members }: Seen) => members.find(({ name }) => name === 'shed')
const step = story(test)
test.after(cleanUp)

async function killShed(): Promise<Seen> {
  await site.until('attic', ({ reports }) => reports?.length === 3)
  await nodes.get('shed')?.kill()
  return site.until(
    'attic',
    (seen) => seen.leaderId && findingOf(seen, 'member-down') && seen.reports?.length === 2,
  )
}

step('three nodes form a cluster, and one has the backups', async () => {
  await site.run('raft-p2p topic > topic')
  for (const name of ['attic', 'cellar']) nodes.set(name, await site.join(joinLine(name)))
  nodes.set('shed', await site.join(joinLine('shed', SHED)))
  await site.healthy('attic', 3)
  await site.run(`raft-p2p backup schedule vault --key-file key --data '${SHED}'`)
  await site.until('attic', ({ backup }) => backup?.ageMs != null)
})

step('the command of status starts a killed node with its flags, and no others', async () => {
  const command = findingOf(await killShed(), 'member-down')?.steps[0]?.command
  const node = await site.join(`${command} --log json`)
  nodes.set('shed', node)
  await site.healthy('attic', 3)
  const { s3Url, zones = [] } = await site.until(SHED, () => true)
  assert.equal([s3Url, zones.some(({ name }) => name === 'shed')], [undefined, true])
  const config = JSON.parse(await site.run(`${command} --print-config`))
  assert.equal(
    [Number(config['max-clients']), Boolean(config.s3), Boolean(config.functions)],
    [777, false, false],
  )
})

step('a plain start after join serves files and apps', async () => {
  await nodes.get('cellar')?.stop()
  const config = JSON.parse(await site.run('raft-p2p start --data cellar --print-config'))
  assert.equal([Boolean(config.s3), Boolean(config.functions)], [true, true])
  assert.is.not(Number(config['max-clients']), 777)
  await site.run('rm cellar/launch.json')
  const refusal = await site.run('raft-p2p start --as-before --data cellar --print-config', null)
  assert.match(refusal, '--as-before needs a node whose last flags are known', refusal)
  nodes.set('cellar', await site.join(joinLine('cellar')))
  await site.healthy('attic', 3)
})

step('on its own machine, status and doctor give the same command', async () => {
  await killShed()
  for (const words of ['status', 'doctor'])
    assert.is(
      printed(await site.run(`raft-p2p ${words} --data '${SHED}'`, null), 'raft-p2p start'),
      `raft-p2p start --data '${SHED}'`,
    )
})

step('status names the dead machine that has the backups', async () => {
  const screen = await site.run('raft-p2p status --data attic')
  assert.match(screen, /^backup .*vault on shed, which is out of reach$/m)
  assert.match(screen.replace(/\s+/g, ' '), 'No backup is made, because shed has their folder.')
})

step('after its own restart, a node sends the operator to doctor', async () => {
  await nodes.get('attic')?.stop()
  nodes.set('attic', await site.join(joinLine('attic')))
  const seen = await site.until('attic', (one) => one.leaderId && findingOf(one, 'member-down'))
  assert.is(findingOf(seen, 'member-down')?.steps[0]?.command, 'raft-p2p doctor')
})

step('a laptop is told to schedule the new folder on a member', async () => {
  await site.run('raft-p2p members remove shed --yes --data attic')
  const { leaderUrl } = await site.until('attic', (one) => one.leaderId && !shedIn(one))
  const token = (await site.run('raft-p2p token --role admin --data attic')).trim()
  const screen = await site.run(`raft-p2p status --json --connect ${leaderUrl} --token ${token}`)
  const seen: Seen = JSON.parse(screen)
  const anew = findingOf(seen, 'backup-failed')?.steps.at(-1)
  assert.match(`${anew?.text}`, 'On a member', JSON.stringify([seen.backup, seen.findings]))
  // The test's members share a machine, so the shell of one of them has a variable.
  await site.run(`RAFT_P2P_DATA=attic HOME=. ${anew?.command?.replace('<target>', 'safe')} --yes`)
  await site.until('attic', (one) => one.backup?.ageMs != null && !findingOf(one, 'backup-failed'))
})

step('under a supervisor a removed node idles, and the hints lead it back', async () => {
  const supervised = `${joinLine('shed', SHED)} --stay-left`
  const first = await site.join(supervised)
  await first.waitForEvent('node.idle')
  assert.is((await first.stop()).code, 0)
  const hints = await Promise.all(
    ['status', 'doctor'].map((words) => site.run(`raft-p2p ${words} --data '${SHED}'`, null)),
  )
  for (const hint of hints) assert.not.match(hint, 'as before')
  const archived = await site.run(printed(`${hints[0]}`, 'raft-p2p rejoin'))
  assert.is(printed(`${hints[1]}`, 'raft-p2p rejoin'), `raft-p2p rejoin --data '${SHED}'`)
  await site.join(printed(archived, 'raft-p2p start'))
  await site.until('attic', (one) => shedIn(one)?.link === 'direct')
})

test.run()
