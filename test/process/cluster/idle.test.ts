// long
/** What a command loads, and which DHT a node of the tests uses. */
import { execFileSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CLI,
  cleanUp,
  NodeProcess,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const idle = suite('idle')
idle.after(cleanUp)

/**
 * Prints, when the process ends, every CommonJS module it loaded: the native packages and all of
 * hyperswarm are.
 */
const SPY = `data:text/javascript,${encodeURIComponent(
  "import { createRequire } from 'node:module';" +
    "const { cache } = createRequire('file:///spy.js');" +
    "process.on('exit', () => process._rawDebug('LOADED ' + Object.keys(cache).join(' ')))",
)}`
const HEAVY = /node_modules\/(hyperswarm|hyperdht|dht-rpc|sodium-native|udx-native)\//

idle('--help loads nothing of the network', async () => {
  const spied = [process.execPath, '--import', SPY, CLI]
  for (const args of [['--help'], ['join', '--help']]) {
    const help = new Running({ command: [...spied, ...args] })
    assert.is((await help.ended()).code, 0)
    assert.match(help.stdout, /join/)
    assert.match(help.stderr, /^LOADED/m)
    assert.not.match(help.stderr, HEAVY)
  }
  // The spy sees them where they are used.
  const data = temporaryDirectory()
  const join = ['join', 'demo', '--log', 'json', '--listen', '127.0.0.1:0', '--data', data]
  const node = new Running({ command: [...spied, ...join] })
  await node.waitForEvent('node.listening')
  await node.stop()
  assert.match(node.stderr, HEAVY)
})

idle('a node started by a test never holds a public bootstrap address', async () => {
  const node = new NodeProcess({ data: temporaryDirectory() })
  await node.running.waitForEvent('node.listening')
  const command = [
    ...runtimeCommand('node'),
    'join',
    'demo',
    '--print-config',
    '--data',
    '/nowhere',
  ]
  const config = JSON.parse(
    execFileSync(command[0] ?? '', command.slice(1), { encoding: 'utf8' }),
  ) as Record<string, unknown>
  assert.is(config.dht, 'private')
  await node.kill()
})

idle.run()
