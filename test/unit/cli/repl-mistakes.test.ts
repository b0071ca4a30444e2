/** What the shell and `leader transfer` say when the result is not what was meant. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { transferLeader } from '../../../cli/cluster/changes.ts'
import { complete } from '../../../cli/shell/completion.ts'
import { batch, closeShellLabs, openShellLab } from '../../support/shell-lab.ts'

test.after.each(closeShellLabs)

test('a flag after the key is stored as released, with a warning', async () => {
  const lab = await openShellLab()
  assert.match((await batch(lab, 'put k v --ttl 5s')).err, 'PUT --ttl 5s key value')
  assert.is(await lab.client.get('k'), 'v --ttl 5s')
  assert.not.match((await batch(lab, 'put --ttl 5s k v\nput k a--ttl --ttls')).err, 'warning')
})

test('a typo gets a suggestion, and HELP takes a command', async () => {
  const lab = await openShellLab()
  const options = { dotCommands: { '.kill': { help: 'kill a node', run: async () => {} } } }
  const { err } = await batch(
    lab,
    'GTE a\n.kil\nkill leader\nbuckt\nhelp pt\ndle a\nxyzzy',
    options,
  )
  assert.equal(err.match(/(?<=Did you mean )\S+(?=\?)/g), [
    'GET',
    '.kill',
    '.kill',
    'BUCKET',
    'PUT',
  ])
  const { out } = await batch(lab, 'help put\nHELP kill', options)
  assert.equal(out.match(/^\S+/gm), ['PUT', '.kill'])
  const actions = await batch(lab, 'leases --help\nHELP member rm')
  assert.equal(actions.out.match(/^[A-Z]+ [A-Z]+/gm), [
    ...['LEASE GRANT', 'LEASE KEEPALIVE', 'LEASE REVOKE', 'LEASE LIST'],
    'MEMBERS REMOVE',
  ])
})

test("completion knows the command line's words and flags", async () => {
  const lines = [
    'buc',
    'BUCKET cr',
    'functions logs a --si',
    'd1 m',
    'help und',
    'users sh',
    'lease k',
  ]
  const all = await Promise.all(
    lines.map((line) => complete(line, { client: null as never, dotCommands: new Map() })),
  )
  assert.equal(
    all.flatMap(({ hits }) => hits),
    ['bucket ', 'create ', '--since ', 'migrate ', 'undo ', 'show ', 'keepalive '],
  )
})

test('a transfer that another member wins fails, and names the leader', async () => {
  const members = [1, 2, 3].map((memberId) => ({ memberId, name: `n${memberId}`, nodeId: '' }))
  const statuses = [1, 3].map((leaderId) => ({ leaderId, term: leaderId, members }))
  const client = { status: async () => statuses.shift(), admin: async () => ({ changes: ['one'] }) }
  const view = { json: true, print() {} }
  const outcome = await transferLeader(
    client as never,
    { to: 'n2', timeoutMs: 1000 },
    view as never,
  ).catch(String)
  assert.match(`${outcome}`, 'n2 was to lead, but n3 has won')
})

test.run()
