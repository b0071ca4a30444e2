// packed
/**
 * The first thing a newcomer runs, in a real terminal: it works, survives its leader, and leaves
 * nothing behind.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { http } from '../../support/process/harness.ts'
import { cleanUpDemos, DEMO_COMMAND, DemoProcess } from './demo-process.ts'

const demo = suite('demo')
demo.after(cleanUpDemos)

demo('in a terminal: a prompt, a write, a killed leader, another write, Ctrl-C', async () => {
  const line = DEMO_COMMAND.map((word) => `'${word}'`).join(' ')
  const terminal = new DemoProcess(
    ['script', '--quiet', '--flush', '--return', '--command', line, '/dev/null'],
    { TERM: 'xterm', COLUMNS: '120', LINES: '40' },
  )
  const row = await terminal.shows(/n1 +running .* http:\/\/127\.0\.0\.1:\d+\n/)
  const anonymous = await http(row.trim().split(' ').at(-1) ?? '', '/photos/a')
  assert.match(anonymous.text, '<Code>AccessDenied</Code>')
  await terminal.shows(/Dashboard: http:\/\/127\.0\.0\.1:\d+\/#token=/)
  await terminal.shows(/> $/)
  terminal.running.write('PUT pizzatoppings pepperoni cheddar\r')
  await terminal.shows(/Success! Set "pizzatoppings" to: "pepperoni cheddar"/)
  await terminal.shows(/> $/)
  assert.ok(
    terminal.processes().length >= 4,
    'three nodes and the shell are processes of their own',
  )
  terminal.running.write('.kill leader\r')
  await terminal.shows(/kill/i)
  await terminal.shows(/> $/)
  // No retry here: the client library bridges the election.
  terminal.running.write('PUT after failover\r')
  await terminal.shows(/Success! Set "after" to: "failover"/)
  terminal.running.write('GET pizzatoppings\r')
  await terminal.shows(/pepperoni cheddar\n/)
  terminal.running.write('\u0003')
  assert.is((await terminal.running.ended()).code, 0)
  await terminal.leavesNothing()
})

demo('without a terminal: commands from stdin, then cleaned up', async () => {
  const piped = new DemoProcess()
  piped.running.child.stdin?.end('put a 1\nget a\nget missing\nget a\n')
  const { code } = await piped.running.ended(60_000)
  const { stdout, stderr } = piped.running
  assert.is(code, 3, `the first failed command's code: not found\n${stdout}${stderr}`)
  assert.match(stdout, /Success! Set "a" to: "1"/)
  assert.equal(piped.leftovers(), [])
})

demo.run()
