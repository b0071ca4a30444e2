/** MEMBERS, LEADER and CONFIG of the shell, where they change something. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { errorBody } from '../../../protocol/protocol.ts'
import { TOKENS } from '../../support/gateway-lab.ts'
import {
  batch,
  closeShellLabs,
  FakeTerminal,
  openShellLab,
  type ShellLab,
} from '../../support/shell-lab.ts'

const shell = suite('changes in the shell')
shell.after.each(closeShellLabs)

const RESULT = {
  configIndex: 17,
  changes: ['n4 (member 4) becomes a voter'],
  dryRun: false,
  voters: [1, 2, 3],
  learners: [5],
}

async function adminLab(): Promise<ShellLab & { close(): void }> {
  const lab = await openShellLab()
  lab.service.onAdmin = () => RESULT
  const client = await connect(`ws://127.0.0.1:${lab.port}`, { token: TOKENS.admin })
  return { ...lab, client, close: () => client.close() }
}

shell('each line asks for its operation', async () => {
  const lab = await adminLab()
  // A transfer ends when another member leads.
  lab.service.onAdmin = (name) => {
    if (name === 'leader.transfer') {
      const { leaderId, leaderUrl, term } = lab.service.info
      lab.service.elect({ leaderId: leaderId === 2 ? 1 : 2, leaderUrl, term: term + 1 })
    }
    return RESULT
  }
  for (const [line, name, args] of [
    ['members add 3fa9', 'members.add', { id: '3fa9' }],
    ['MEMBERS REMOVE 4', 'members.remove', { id: '4' }],
    ['.members promote "a name" --dry-run', 'members.promote', { id: 'a name', dryRun: true }],
    ['members replace 2 4', 'members.replace', { id: '2', with: '4' }],
    ['members replace 2', 'members.replace', { id: '2' }],
    ['member rm 4', 'members.remove', { id: '4' }],
    ['members --dry-run remove 4', 'members.remove', { id: '4', dryRun: true }],
    ['leader transfer 2', 'leader.transfer', { to: '2' }],
    ['leader transfer', 'leader.transfer', {}],
    ['config max-voters 7', 'config.set', { settings: { 'max-voters': '7' } }],
    ['config set max-voters=7', 'config.set', { settings: { 'max-voters': '7' } }],
  ] as const) {
    lab.service.admins.length = 0
    const { err } = await batch(lab, `${line}\n`)
    // A removal first asks what it would lose.
    const isPlanned = /^members\.(remove|replace)$/.test(name) && !('dryRun' in args)
    const plans = isPlanned ? [{ name, args: { ...args, dryRun: true } }] : []
    assert.equal(lab.service.admins, [...plans, { name, args }], `${line}: ${err}`)
  }
  lab.close()
})

shell('LEADER TRANSFER names the new leader, also when the old one wins a term first', async () => {
  const lab = await adminLab()
  const status = lab.service.status()
  const steps = [1, null, 1, 2].map((leaderId, at) => ({
    ...status,
    leaderId,
    term: status.term + at,
  }))
  lab.service.onAdmin = () => {
    lab.service.status = () => (steps.length > 1 ? steps.shift() : steps[0]) ?? status
    return RESULT
  }
  assert.match((await batch(lab, 'LEADER TRANSFER\n')).out, '(member 2)')
  lab.close()
})

shell('on a terminal a member goes for good only when the person agrees', async () => {
  const lab = await adminLab()
  lab.service.onAdmin = () => ({ ...RESULT, changes: ['n4 (member 4) leaves for good'] })
  const screen = new FakeTerminal(lab)
  await screen.shows(/> $/)
  const planned = { name: 'members.remove', args: { id: '4', dryRun: true } }
  for (const answer of ['no\r', '\u0003']) {
    lab.service.admins.length = 0
    screen.types('members remove 4\r')
    await screen.shows(/n4 \(member 4\) leaves for good\n[\s\S]*Type yes to go on: $/)
    screen.types(answer)
    await screen.shows(/nothing was changed\n[\s\S]*> $/)
    assert.equal(lab.service.admins, [planned])
  }
  screen.types('members replace 4\r')
  await screen.shows(/Type yes to go on: $/)
  screen.types('yes\r')
  await screen.shows(/Now 3 voters[\s\S]*> $/)
  assert.equal(lab.service.admins.at(-1), {
    name: 'members.replace',
    args: { id: '4', ifConfig: 17 },
  })
  screen.types('exit\r')
  await screen.left()
  lab.close()
})

shell('who is no voter is listed by the word that changes are told in', async () => {
  const lab = await adminLab()
  const status = lab.service.status()
  const common = { url: null, isLeader: false, matchIndex: 3, lag: 0, rttMs: null } as const
  const one = { ...common, nodeId: 'a'.repeat(64), link: 'direct' } as const
  const members = [
    { ...one, memberId: 1, name: 'n1', role: 'voter', isLeader: true },
    { ...one, memberId: 2, name: 'n2', role: 'voter' },
    { ...one, memberId: 3, name: 'n3', role: 'learner' },
  ] as const
  lab.service.status = () => ({ ...status, members })
  const { out } = await batch(lab, 'members\n')
  const roles = /^(?:leader|voter|stand-by)$/
  const listed = out.split(/\s+/).filter((word) => roles.test(word))
  assert.equal(listed, ['leader', 'voter', 'stand-by'], out)
  assert.is(JSON.parse((await batch(lab, 'members\n', { json: true })).out)[2].role, 'learner')
  lab.close()
})

shell('what was done is said, in a sentence or as JSON', async () => {
  const lab = await adminLab()
  const plain = await batch(lab, 'MEMBERS PROMOTE 4\n')
  assert.is(plain.code, 0)
  assert.is(
    plain.out,
    'n4 (member 4) becomes a voter\nNow 3 voters, 1 stand-by (configuration 17)\n',
  )
  const json = await batch(lab, 'MEMBERS PROMOTE 4\n', { json: true })
  assert.equal(JSON.parse(json.out), { ...RESULT, losses: [] })
  lab.service.onAdmin = () => ({ configIndex: 3, settings: { maxVoters: 5, admit: 'auto' } })
  for (const line of ['config\n', 'config get\n'])
    assert.is((await batch(lab, line)).out, 'max-voters = 5\nadmit = auto\n')
  lab.close()
})

shell('what cannot be meant is a usage error, and what is refused says so', async () => {
  const lab = await adminLab()
  for (const line of [
    'members demote 4',
    'members add',
    'members add 4 --lose-data',
    'members ls 4',
    'members remove 1 2',
    'members replace 1 2 3',
    'leader elect',
    'leader transfer 1 2',
    'config max-voters',
    'config a b c',
  ]) {
    const { code, err } = await batch(lab, `${line}\n`)
    assert.is(code, 2, line)
    assert.match(err, /Usage: /, line)
  }
  assert.equal(lab.service.admins, [])
  const error = errorBody('not-found', 'there is no member 9')
  lab.service.onAdmin = () => {
    throw Object.assign(new Error(error.message), error)
  }
  const refused = await batch(lab, 'members remove 9\n')
  assert.is(refused.code, 3)
  assert.match(refused.err, /there is no member 9/)
  const weak = await openShellLab()
  const { code, err } = await batch(weak, 'members remove 9\n')
  assert.is(code, 5, err)
  lab.close()
})

shell.run()
