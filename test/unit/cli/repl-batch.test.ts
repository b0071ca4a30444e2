/** The shell without a terminal: commands from stdin, results, and exit codes. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TOKENS } from '../../support/gateway-lab.ts'
import { batch, closeShellLabs, openShellLab } from '../../support/shell-lab.ts'
import { eventually } from '../../support/wait.ts'

const shell = suite('shell without a terminal')
shell.after.each(closeShellLabs)

shell('puts, gets, lists and deletes, in any case', async () => {
  const lab = await openShellLab()
  const { code, out, err } = await batch(
    lab,
    [
      'PUT pizzatoppings pepperoni cheddar',
      'get pizzatoppings',
      'Put "a key"   two  spaces ',
      'GET "a key"',
      '# a remark',
      '',
      'list',
      'LIST pizza LIMIT 1',
      'del "a key"',
      'del "a key"',
      'get pizzatoppings',
    ].join('\n'),
  )
  assert.equal(out.split('\n'), [
    'Success! Set "pizzatoppings" to: "pepperoni cheddar"',
    'pepperoni cheddar',
    'Success! Set "a key" to: "two  spaces "',
    'two  spaces ',
    'a key\ttwo  spaces ',
    'pizzatoppings\tpepperoni cheddar',
    'pizzatoppings\tpepperoni cheddar',
    'Success! Deleted "a key"',
    'There was no "a key"',
    'pepperoni cheddar',
    '',
  ])
  assert.equal(
    [code, err],
    [0, 'warning: the white space at the end of the line is part of the value\n'],
  )
})

shell('a list without a prefix hides internal keys, and says so', async () => {
  const lab = await openShellLab(undefined, TOKENS.admin)
  const odd = Buffer.from('lock/\xff\xff', 'latin1')
  const keys = ['a', 'functions/f', 'lock/a/1', 'lock/b/2', odd, 'lock0', 'schedule/s', 'z']
  await lab.client.putMany(keys.map((key) => ({ key, value: 'v' })))
  const { out, err } = await batch(lab, 'LIST\n')
  assert.is(out, 'a\tv\nlock0\tv\nz\tv\n')
  assert.is(err, 'Keys under functions/, lock/, schedule/ are hidden; --all shows them.\n')
  assert.is((await batch(lab, 'LIST --keys-only LIMIT 2\n')).out, 'a\nlock0\n')
  assert.is((await batch(lab, 'LIST --all LIMIT 2 --keys-only\n')).out, 'a\nfunctions/f\n')
  assert.is((await batch(lab, 'LIST sch\n')).out, 'schedule/s\tv\n')
  const json = JSON.parse((await batch(lab, 'LIST --keys-only\n', { json: true })).out)
  assert.equal([json.items[0], json.hidden.length], [{ key: 'a', revision: 1 }, 3])
})

shell('a large value is not repeated', async () => {
  const { out } = await batch(await openShellLab(), `PUT k ${'x'.repeat(201)}\n`)
  assert.is(out, 'Success! Set "k" to: <201 bytes>\n')
})

/** What a write prints: on a new key, and again on the same key. */
const WRITES: Readonly<Record<string, readonly [string, string]>> = {
  'put k 2': ['Success! Set "k" to: "2"', 'Success! Set "k" to: "2"'],
  'del k': ['There was no "k"', 'There was no "k"'],
  'append k 2': ['Success! Appended to "k"', 'Success! Appended to "k"'],
  'increment k 2': ['Success! Set "k" to: "2"', 'Success! Set "k" to: "4"'],
}

for (const [line, printed] of Object.entries(WRITES)) {
  shell(`${line} prints what it did`, async () => {
    const { code, out } = await batch(await openShellLab(), `${line}\n`.repeat(2))
    assert.equal([code, out], [0, `${printed.join('\n')}\n`])
  })
}

shell('a counter goes up by one unless the line says more', async () => {
  const { code, out } = await batch(await openShellLab(), 'increment k\nincrement k -3\nget k\n')
  assert.equal([code, out.split('\n').at(-2)], [0, '-2'])
})

shell("the exit code is the first failed command's, and all are run", async () => {
  const lab = await openShellLab()
  const { code, out, err } = await batch(lab, 'get missing\nnonsense\nput a 1\nget a\n')
  assert.is(code, 3)
  assert.is(out, 'Success! Set "a" to: "1"\n1\n')
  assert.match(err, /^there is no key missing\nthere is no command nonsense\n {2}HELP/)
})

shell('compare and set, in its three forms', async () => {
  const lab = await openShellLab()
  const first = await batch(
    lab,
    'cas --absent a one\ncas a one two  words\ncas "a" "two  words" 3\nget a\n',
  )
  assert.equal([first.code, first.out.split('\n').at(-2)], [0, '3'])
  const failed = await batch(lab, 'cas a wrong 4\nget a\n')
  assert.equal([failed.code, failed.out], [3, '3\n'])
  assert.match(failed.err, /nothing was written: a is at revision \d+\n/)
  assert.is((await batch(lab, 'cas --absent a 4\n')).code, 3)
  assert.match((await batch(lab, 'cas b x y\n')).err, /b does not exist/)
  const item = await lab.client.getItem('a')
  assert.is((await batch(lab, `cas --revision ${item?.revision} a 5\n`)).code, 0)
  assert.is(await lab.client.get('a'), '5')
})

shell('a transaction runs one of its lists; a comparison that fails is exit 3', async () => {
  const lab = await openShellLab()
  const line =
    'txn {"compare": [{"key": "a", "target": "exists", "value": false}], "then": [{"op": "put", "key": "a", "value": "1"}], "else": [{"op": "get", "key": "a"}, {"op": "list"}]}\n'
  const first = await batch(lab, line)
  assert.equal([first.code, first.out], [0, 'OK  (revision 1)\n'])
  const second = await batch(lab, line)
  const shown = 'A comparison failed  (revision 0)\na\t1\na\t1\n'
  assert.equal([second.code, second.out], [3, shown])
  const json = await batch(lab, line, { json: true })
  const item = { key: 'a', value: '1', revision: 1 }
  const results = [item, { items: [item], more: false }]
  assert.equal(JSON.parse(json.out), { succeeded: false, revision: 0, results })
})

shell('a lease takes its keys along, and a prefix all that begin with it', async () => {
  const lab = await openShellLab()
  const lines =
    'lease grant 10s\nput --lease 1 a two  words\nput b1 x\nput b2 x\nput "--prefix" x\nlease keepalive 1\nlease list\nlease revoke 1\ndel --prefix b\ndel "--prefix"\nlist\n'
  const { code, out, err } = await batch(lab, lines)
  assert.equal([code, err], [0, ''])
  assert.equal(
    out.split('\n').filter((one) => !/^(LEASE|1 )/.test(one)),
    [
      'Success! Lease 1 lives for 10000 ms',
      'Success! Set "a" to: "two  words"',
      'Success! Set "b1" to: "x"',
      'Success! Set "b2" to: "x"',
      'Success! Set "--prefix" to: "x"',
      'Success! Lease 1 lives for another 10000 ms',
      'Success! Lease 1 has ended',
      'Success! Deleted 2 keys',
      'Success! Deleted "--prefix"',
      '',
    ],
  )
  assert.match(out, /\n1 +10000 +\d+ +1\n/)
  assert.is((await batch(lab, 'lease revoke 1\n')).code, 3)
})

shell('put --ttl lets a key expire, and ttl prints the time that is left', async () => {
  const lab = await openShellLab()
  const lines = 'put --ttl 365d a two  words\nttl a\nput "--ttl" x\nttl --ttl\nttl b\n'
  const { code, out } = await batch(lab, lines)
  assert.match(out, /^Success! Set "a" to: "two {2}words"\n315359\d{5}\n.*"--ttl".*\nnever\n$/)
  assert.is(code, 3)
})

shell('lease list prints a full table of leases', async () => {
  const lab = await openShellLab()
  const leases = async ({ after = 0 } = {}) => {
    const one = { ttlMs: 1000, remainingMs: 1, keys: 0 }
    const page = Array.from({ length: 1024 }, (_, at) => ({ lease: after + at + 1, ...one }))
    return { leases: page, more: after + 1024 < 131_072 }
  }
  lab.client.leases = leases
  const { code, out } = await batch(lab, 'lease list\n')
  assert.equal(
    [code, out.slice(out.lastIndexOf('\n', out.length - 2))],
    [0, '\n131072  1000    1        0\n'],
  )
})

shell('watch prints each change, from a revision on', async () => {
  const lab = await openShellLab()
  const lines = 'put a 1\nput b 2\ndel a\nwatch from 1 limit 3\nWATCH a FROM 2 LIMIT 1\n'
  const { code, out } = await batch(lab, lines)
  assert.is(code, 0)
  assert.equal(out.split('\n').slice(3), [
    'put a = 1  (revision 1)',
    'put b = 2  (revision 2)',
    'delete a  (revision 3)',
    'delete a  (revision 3)',
    '',
  ])
  const json = await batch(lab, 'watch b from 1 limit 1\n', { json: true })
  assert.equal(JSON.parse(json.out), { type: 'put', key: 'b', value: '2', revision: 2 })
})

shell('watch resumes at a cursor inside a revision', async () => {
  const lab = await openShellLab()
  await lab.client.txn({ do: [...'abc'].map((key) => ['put', key, '1'] as const) })
  const first = await batch(lab, 'watch from 1 limit 1 --cursors\n')
  assert.is(first.out, 'put a = 1  (revision 1, cursor 1:1)\n')
  const { out } = await batch(lab, 'watch from 1:1 limit 2 --cursors\n', { json: true })
  assert.equal(out.match(/"key":"."|"cursor":"[^"]*"/g), [
    '"key":"b"',
    '"cursor":"1:2"',
    '"key":"c"',
    '"cursor":"2:0"',
  ])
})

shell('elect shows the leader of an election', async () => {
  const lab = await openShellLab()
  const vacant = await batch(lab, 'elect billing\n')
  assert.equal([vacant.code, vacant.out], [3, ''])
  assert.is(vacant.err, '"billing" has no leader\n')
  const { token, resign } = await lab.client.elect('billing', 'n1, room 2')
  assert.is((await batch(lab, 'ELECT billing\n')).out, 'n1, room 2\n')
  const json = await batch(lab, 'elect billing\n', { json: true })
  assert.equal(JSON.parse(json.out), { value: 'n1, room 2', token })
  await resign()
})

shell('what cannot be meant is a usage error with the usage', async () => {
  const lab = await openShellLab()
  for (const line of [
    'put',
    'put a',
    'get',
    'get a b',
    'get ""',
    'del',
    'list a b',
    'list limit',
    'list limit 0',
    'list limit x',
    'watch a b',
    'watch from',
    'watch from 1 from 2',
    'cas a b',
    'cas --revision x a b',
    'status now',
    'get "a',
    '.nonsense',
    'txn',
    'txn {"then": 1}',
    'lease',
    'lease grant soon',
    'lease grant 1ms',
    'lease revoke 1 2',
    'put --lease x a 1',
    'put --ttl 0 a 1',
    'put --ttl 40000d a 1',
    'put --ttl 1s --lease 1 a 1',
    'del --prefix',
    'elect',
    'elect --watch',
    'elect --watch a b',
  ]) {
    const { code, out, err } = await batch(lab, `${line}\n`)
    assert.equal([code, out], [2, ''], line)
    assert.ok(err.split('\n').length >= 2, `${line}: ${err}`)
  }
  const { err } = await batch(lab, 'put a\n')
  assert.match(err, /^PUT needs a key and a value\n {2}Usage: PUT key value\.\.\.\n$/)
})

shell('errors of the cluster have their exit codes and say what to try', async () => {
  const lab = await openShellLab(300)
  const failure = { message: 'why', retriable: false, maybeApplied: false }
  for (const [code, exitCode] of [
    ['unauthorised', 5],
    ['quota', 1],
    ['not-founded', 4],
  ] as const) {
    lab.service.failure = { ...failure, code, retriable: false }
    const one = await batch(lab, 'get a\n')
    assert.is(one.code, exitCode, code)
    assert.match(one.err, /why\n {2}\S/)
  }
})

shell('leaving early, and input that ends without a newline', async () => {
  const lab = await openShellLab()
  const { code, out } = await batch(lab, 'put a 1\nEXIT\nput a 2\n')
  assert.equal([code, out], [0, 'Success! Set "a" to: "1"\n'])
  assert.is((await batch(lab, 'quit')).code, 0)
  assert.is((await batch(lab, ['ge', 't a'])).out, '1\n')
})

shell('any bytes of a value come out as they are', async () => {
  const lab = await openShellLab()
  const value = new Uint8Array([0, 255, 27, 10, 13])
  await lab.client.put('raw', value)
  const got = await batch(lab, 'get raw\n')
  assert.equal(new Uint8Array(got.bytes), new Uint8Array([...value, 10]))
  await lab.client.put(new Uint8Array([0xff, 1]), 'x')
  assert.is((await batch(lab, 'get "\\xff\\x01"\n')).out, 'x\n')
})

shell('a long list comes page by page', async () => {
  const lab = await openShellLab()
  await Promise.all(
    Array.from({ length: 2500 }, (_, i) => lab.client.put(`k${10_000 + i}`, `${i}`)),
  )
  const { out } = await batch(lab, 'list k\n')
  const lines = out.trimEnd().split('\n')
  assert.equal([lines.length, lines[0], lines[2499]], [2500, 'k10000\t0', 'k12499\t2499'])
  assert.is((await batch(lab, 'list k limit 1500\n')).out.trimEnd().split('\n').length, 1500)
})

shell('as JSON, one value for each command', async () => {
  const lab = await openShellLab()
  await lab.client.put(new Uint8Array([255]), new Uint8Array([254]))
  const { code, out, err } = await batch(
    lab,
    'put a 1\nget a\nlist\nget missing\ncas a 9 2\ndel a\nleader\nmembers\nstatus\nhelp\n',
    { json: true },
  )
  const values = out
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  assert.equal([code, err, values.length], [3, '', 10])
  const revision = values[0].revision
  assert.equal(values[0], { key: 'a', value: '1', revision })
  assert.equal(values[1], { key: 'a', value: '1', revision })
  assert.equal(values[2].items[1].keyBase64, '/w==')
  assert.is(values[2].items[1].valueBase64, '/g==')
  assert.is(values[3].code, 'not-found')
  assert.is(values[4].code, 'compare-failed')
  assert.is(values[5].deleted, true)
  assert.is(values[6].leaderId, 1)
  assert.is(values[8].clusterId, lab.service.clusterId)
})

shell('status, members and leader', async () => {
  const lab = await openShellLab()
  const { out, code } = await batch(lab, 'status\nleader\n')
  assert.is(code, 0)
  assert.match(out, /^cluster {2}c{32}, /m)
  assert.match(out, /\nleader {3}member 1 at ws:\S+, term 3\n/)
  assert.match(out, /\nmember 1 \(member 1\) at ws:\/\/127.0.0.1:7700, term 3\n$/)
  lab.service.info = { leaderId: null, leaderUrl: null, term: 4 }
  const none = await batch(lab, 'leader\n')
  assert.equal(
    [none.code, none.err.split('\n')[0]],
    [4, 'n1 knows no leader at the moment (term 4)'],
  )
})

shell('commands of its own', async () => {
  const lab = await openShellLab()
  const calls: (readonly string[])[] = []
  const dotCommands = {
    '.kill': {
      help: 'kill a node',
      usage: '.kill leader',
      run: async (args: readonly string[]) => {
        calls.push(args)
        return [`killed ${args[0]}`, 'done']
      },
    },
    quiet: { help: 'nothing', run: async () => {} },
    '.fail': {
      help: 'fails',
      run: async () => {
        throw Object.assign(new Error('no node leads'), { code: 'no-leader', hint: 'wait' })
      },
    },
  }
  const { code, out, err } = await batch(
    lab,
    '.KILL leader "a b"\n.quiet\n.fail\n.help\nhelp\n.get a\n',
    { dotCommands },
  )
  assert.equal(calls, [['leader', 'a b']])
  assert.is(code, 4)
  assert.match(out, /^killed leader\ndone\n/)
  assert.match(out, /\.kill leader +kill a node/)
  assert.match(err, /^no node leads\n {2}wait\nthere is no key/)
})

shell('a slow command holds back those behind it', async () => {
  const lab = await openShellLab()
  await lab.client.put('a', '0')
  lab.service.holding = true
  const running = batch(lab, 'put a 1\nput a 2\nget a\n')
  await eventually('the first', () => lab.service.held.length === 1)
  await new Promise((resolve) => setImmediate(resolve))
  assert.is(lab.service.held.length, 1)
  lab.service.release()
  assert.is((await running).out.split('\n')[2], '2')
})

shell.run()
