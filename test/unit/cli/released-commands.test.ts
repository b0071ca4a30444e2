/**
 * The command lines that the last release accepts, and what they mean.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { parsed } from '../../support/command-line.ts'

const CLUSTER = '--connect=u --topic=t --topic-file=f --bootstrap=b --data=d --token=t --tls-ca=f'
const COMMON = '--json --log-level=info'
const CLIENT = `${CLUSTER} --context=c --timeout=1s ${COMMON}`
const CHANGE = '--dry-run --if-config=1'
const GRANTS = '--read=a --write=a --read-range=a --write-range=a --read-bucket=a --write-bucket=a'
const LOGS = '--follow --since=1h'
const UNDO = '--at=1 --to=b --without-point --dry-run --yes'

/**
 * Each action with arguments, the flags that it reads, and the flags that it accepts and ignores.
 */
const ACTIONS: readonly (readonly [line: string, read: string, refused?: string])[] = [
  ['alerts show', CLIENT],
  ['alerts set url', `--after=1s ${CLIENT}`],
  ['alerts test', CLIENT],
  ['alerts off', CLIENT],
  ['config get', CLIENT, CHANGE],
  ['config get admit', CLIENT, CHANGE],
  ['config set a=1 b=2', `${CHANGE} ${CLIENT}`],
  ['context list', COMMON, CLUSTER],
  ['context add c', `${CLUSTER} ${COMMON}`],
  ['context use c', COMMON, CLUSTER],
  ['context remove c', COMMON, CLUSTER],
  ['domain list', CLIENT],
  ['domain add a', `--app=a --s3 --bucket=b --email=e --acme=u --cert=f --key=f ${CLIENT}`],
  ['domain remove a', CLIENT],
  ['functions list', CLIENT, LOGS],
  ['functions logs f', `${LOGS} ${CLIENT}`],
  ['functions rollback f', CLIENT, LOGS],
  ['functions start f', CLIENT, LOGS],
  ['functions remove f', CLIENT, LOGS],
  ['functions set f K -5', CLIENT, LOGS],
  ['functions secret f K', `--bytes ${CLIENT}`, LOGS],
  ['functions unset f K', CLIENT, LOGS],
  ['functions allow f none', CLIENT, LOGS],
  ['functions memory f 1GiB', CLIENT, LOGS],
  ['layout show', CLIENT, '--dry-run --yes'],
  ['layout set 1 2', `--zone=a --capacity=0 --dry-run --yes ${CLIENT}`],
  ['layout drain 1 2', `--dry-run --yes ${CLIENT}`],
  ['layout undrain 1 2', `--dry-run --yes ${CLIENT}`],
  ['layout accept-disk 1', `--yes ${CLIENT}`],
  ['leader show', CLIENT],
  ['leader transfer', CLIENT],
  ['leader transfer 2', CLIENT],
  ['lease grant 5s', CLIENT],
  ['lease keepalive 1', CLIENT],
  ['lease revoke 1', CLIENT],
  ['lease list', CLIENT],
  ['lock list', CLIENT],
  ['lock list a', CLIENT],
  ['lock break a', CLIENT],
  ['lock break a 7', CLIENT],
  ['members list', CLIENT, `--with=4 --revoke --replace-keys --lose-data --yes ${CHANGE}`],
  ['members add 3', `${CHANGE} ${CLIENT}`, '--yes'],
  ['members promote 3', `${CHANGE} ${CLIENT}`, '--yes'],
  ['members replace 3', `--with=4 --lose-data --yes ${CHANGE} ${CLIENT}`],
  ['members replace 3 4', `--lose-data --yes ${CHANGE} ${CLIENT}`],
  ['members remove 3', `--revoke --replace-keys --lose-data --yes ${CHANGE} ${CLIENT}`],
  ['points list', CLIENT, '--yes'],
  ['points take', CLIENT, '--yes'],
  ['points take help a note', CLIENT, '--yes'],
  ['points remove 1 2', `--yes ${CLIENT}`],
  ['token rotate', `--grace=1s --revoke --replace-keys ${CLIENT}`, '--role=read'],
  ['undo keys a', `--missing-only ${UNDO} ${CLIENT}`],
  ['undo files a', `--missing-only ${UNDO} ${CLIENT}`],
  ['undo app a', `${UNDO} ${CLIENT}`],
  ['user list', CLIENT, '--yes'],
  ['user show a', CLIENT, '--yes'],
  ['user add a', `${GRANTS} ${CLIENT}`, '--yes'],
  ['user grant a', `${GRANTS} ${CLIENT}`, '--yes'],
  ['user revoke a', `${GRANTS} --yes ${CLIENT}`],
  ['user token a', `--yes ${CLIENT}`],
  ['user remove a', `--yes ${CLIENT}`],
  ['cheat lock', COMMON],
  ['completion bash', COMMON],
]

const MEANINGS: Readonly<Record<string, string>> = {
  // These commands have a default action.
  alerts: 'alerts show',
  cheat: 'cheat list',
  context: 'context list',
  domain: 'domain list',
  leader: 'leader show',
  'members --token remove': 'members list --token=remove',
  'points --': 'points list',
  'token --role read': 'token show --role=read',
  'user --json': 'user list --json',
  // The letter case of these actions does not matter.
  'members REMOVE 3': 'members remove [3]',
  'lease Grant 5s': 'lease grant [5s]',
  // `--` ends the flags.
  '-- members remove 3': 'members remove [3]',
  'members --json -- remove 3': 'members remove [3] --json',
  'functions set f K -- --json': 'functions set [f] [K] [--json]',
  'functions -- set f K --help': 'functions set [f] [K] [--help]',
  'completion zsh -- members --h': 'completion zsh [members] [--h]',
  // The word after `lock` is a name.
  'lock ls': 'lock [ls]',
  'lock LIST': 'lock [LIST]',
  'lock help': 'lock [help]',
  'lock list --': 'lock [list]',
  'lock -- break a': 'lock [break] [a]',
  'lock list --ttl 5s': 'lock [list] --ttl=5s',
  'lock --wait=0 break true': 'lock [break] [true] --wait=0',
  'lock -5 list': 'lock [-5] [list]',
  // These words are arguments.
  'key list': 'key [list]',
  'get help': 'get [help]',
  'list ls': 'list [ls]',
  'increment k -5': 'increment [k] [-5]',
  'functions -f logs logs': 'functions logs [logs] --follow',
  // These names differ from their other spellings.
  'backup ls t': 'backup files [t]',
  'backup list t': 'backup list [t]',
  'files ls': 'files ls',
  'files rm a': 'files rm [a]',
  client: 'repl',
}

/** Ignoring these flags would do something other than what was asked for. */
const REFUSED = [
  ...['alerts test --after 1s', 'domain remove a --app a', 'functions set f K v --bytes'],
  ...['bucket create a --dry-run', 'layout drain 1 --zone a', 'members add 3 --lose-data'],
  ...['members remove 3 --with 4', 'members promote 3 --revoke', 'token --revoke'],
  ...['undo app a --missing-only', 'user remove a --read a', 'points take --dry-run'],
  'user add a --write --yes',
]

test('each action takes its flags before it, after it and after its arguments', async () => {
  for (const [line, read, refused] of ACTIONS) {
    const [command = '', action = '', ...args] = line.split(' ')
    const plain = [command, action, ...args.map((text) => `[${text}]`)].join(' ')
    assert.is((await parsed(line)).meaning, plain)
    for (const flag of refused?.split(' ') ?? [])
      assert.is((await parsed(`${line} ${flag}`)).code, 2, `${line} ${flag}`)
    for (const flag of read.split(' ')) {
      const meaning = `${plain} ${flag}`
      const apart = flag.replace('=', ' ')
      for (const words of [
        [command, apart, action, ...args],
        [command, flag, action, ...args],
        [command, action, apart, ...args],
        [line, apart],
      ])
        assert.is((await parsed(words.join(' '))).meaning, meaning, words.join(' '))
    }
  }
})

test('default actions, letter case, -- and names keep their meanings', async () => {
  for (const [line, meaning] of Object.entries(MEANINGS))
    assert.is((await parsed(line)).meaning, meaning, line)
})

test('a flag that must not be ignored is refused', async () => {
  for (const line of REFUSED) assert.is((await parsed(line)).code, 2, line)
})

test('a flag of another action is refused with the name of that action', async () => {
  const { stderr } = await parsed('functions list --follow')
  assert.match(stderr, '--follow is for functions logs, not for functions list')
})

test('a command without a default action is a usage error, and help and version are none', async () => {
  for (const line of ['', 'bucket', 'lease', 'undo', 'completion', 'lock', 'help nothing'])
    assert.is((await parsed(line)).code, 2, line)
  for (const line of [
    'help',
    'bucket help',
    'members x --help',
    'lease --version',
    'user add a -V',
  ]) {
    const { code, meaning, stdout } = await parsed(line)
    assert.equal([code, meaning, stdout !== ''], [0, null, true], line)
  }
})

test('only a line that needs a cluster reads RAFT_P2P_CONFIG', async () => {
  const env = { RAFT_P2P_CONFIG: '/nowhere/node.json' }
  assert.is((await parsed('backup list t', env)).code, 0)
  assert.match((await parsed('backup list', env)).stderr, '/nowhere/node.json')
  assert.match((await parsed('backup run t', env)).stderr, '/nowhere/node.json')
})

test.run()
