/** The help of actions, the spellings of commands, and the errors for unknown ones. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nameOf } from '../../../cli/declaration.ts'
import { flagName } from '../../../cli/flags.ts'
import { TABLE } from '../../../cli/table.ts'
import { parsed } from '../../support/command-line.ts'

test("a command's help lists its actions, and each action has its own", async () => {
  for (const entry of TABLE) {
    const { stdout: list } = await parsed(`${nameOf(entry)} --help`)
    for (const action of entry.actions ?? []) {
      const name = nameOf(action)
      assert.match(list.replaceAll(/\s+/g, ' '), action.help)
      const { stdout } = await parsed(`${name} --help`)
      assert.ok(stdout.startsWith(`Usage: raft-p2p ${name}`), stdout)
      assert.is((await parsed(`help ${name}`)).stdout, stdout)
      const listed = [...stdout.matchAll(/^ {2}(?:-., )?--([\w-]+)/gm)].map(([, flag]) => flag)
      assert.equal(listed.sort(), [...Object.keys(action.flags).map(flagName), 'help'].sort(), name)
    }
  }
})

test('the flags of join stand under headings', async () => {
  assert.match((await parsed('join --help-all')).stdout, /^Files and S3:\n {2}--s3 /m)
})

test('ls, rm, singular and plural are accepted where the word is free', async () => {
  for (const [line, meaning] of Object.entries({
    'ls a': 'list [a]',
    'buckets ls': 'bucket list',
    'bucket --json rm a': 'bucket remove [a] --json',
    'file list': 'files ls',
    'files remove a': 'files rm [a]',
    'function log f': 'functions logs [f]',
    'member RM 3': 'members remove [3]',
    users: 'user list',
    'point ls': 'points list',
    'domains rm a': 'domain remove [a]',
    'backups files t': 'backup files [t]',
    'backups ls t': 'backup files [t]',
    'locks ls': 'lock list',
    'locks job': null,
    keys: null,
    'joins t': null,
    'rm a': null,
    'user tokens ada': null,
    'files l': null,
    'undo key a': null,
    'undo file a/b': null,
    'bucket acces a': null,
  }))
    assert.is((await parsed(line)).meaning, meaning, line)
})

test('lock ls and backup ls keep their meanings, and warn that they list no locks or backups', async () => {
  assert.match((await parsed('lock ls')).stderr, /holds a lock named ls.*`lock list`/)
  assert.match((await parsed('backup ls t')).stderr, /lists the files.*`backup list`/)
  for (const line of ['lock ls -- make', 'locks ls', 'lock job', 'backup files t', 'backup list'])
    assert.is((await parsed(line)).stderr, '', line)
})

test('an unknown action gets a suggestion, unless that destroys something', async () => {
  assert.match((await parsed('members promot 3')).stderr, 'members promot. Did you mean promote?')
  assert.match((await parsed('help bukcet')).stderr, 'bukcet. Did you mean bucket?')
  assert.match((await parsed('keys')).stderr, 'keys. Did you mean list?')
  for (const line of ['members remov 3', 'user tokens ada', 'token rotat']) {
    const { code, stderr } = await parsed(line)
    assert.is(code, 2)
    assert.match(stderr, /^there is no command \w+ \w+\nThe actions are /, line)
  }
})

test('an error does not repeat a secret that stands in the wrong place', async () => {
  const lines = ['alerts https://ntfy.example/sesame', 'functions secret f KEY sesame']
  for (const line of lines.flatMap((one) => [one, `${one} --json`])) {
    const { code, stderr } = await parsed(line)
    assert.is(code, 2)
    assert.not.match(stderr, 'sesame')
  }
})

test("another action's flag is refused with the place where it belongs", async () => {
  assert.match(
    (await parsed('user show a --read b')).stderr,
    '--read is for user add, user grant and user revoke, not for user show',
  )
})

test('no argument and no --dry-run is dropped', async () => {
  for (const line of ['functions allow f a:1 b:2', 'layout accept-disk n1 --log-level --dry-run'])
    assert.is((await parsed(line)).code, 2, line)
})

test('with --json a missing action is an error, and no help is printed', async () => {
  const { code, stdout, stderr } = await parsed('lease --json')
  assert.equal([code, stdout], [2, ''])
  assert.match(stderr, /^lease takes one of the actions grant, keepalive, revoke, list/)
})

test.run()
