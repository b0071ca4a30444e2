/** While a node replays its log, its state is of the past, and nothing may present it as news. */
import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { statusScreen } from '../../../../cli/cluster/status-screen.ts'
import { diagnose } from '../../../../diagnosis/diagnosis.ts'
import type { NodeStatus } from '../../../../protocol/status.ts'
import { Ledger } from '../../../../server/alerts/ledger.ts'
import { createNode, defineMachine } from '../../../../server/node.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const COMMANDS = 30
const LOOK = { color: false, isTerminal: false, width: () => 100 }

test('a node that replays its log says only that, ends no alert, and logs no old configuration', async () => {
  let applied = 0
  const slow = (): void => {
    applied++
    for (const untilMs = performance.now() + 5; performance.now() < untilMs;);
  }
  const machine = defineMachine({ name: 'slow', initial: {}, commands: { slow } })
  const alone = { dht: 'off', lan: false, local: false, listen: '127.0.0.1:0' } as const
  const options = { topic: 'a slow replay', expect: 1, data: temporaryDirectory(), ...alone }
  const first = await createNode(options, { log: false, machine })
  const db = await first.client({ timeoutMs: 20_000 })
  for (let at = 0; at < COMMANDS; at++) {
    await db.call('slow')
    if (at % 10 === 0) await db.admin('config.set', { settings: { 'replace-after': `${at + 1}h` } })
  }
  await first.stop()

  applied = 0
  const events: string[] = []
  const log = (_: string, event: string): void => void events.push(event)
  const node = await createNode(options, { log, machine })
  try {
    const seen: NodeStatus[] = []
    for (; applied < COMMANDS; await turn()) if (applied > 0) seen.push(node.status())
    const early = seen.find(({ entriesToReplay = 0 }) => entriesToReplay > 1) as NodeStatus
    // The election may or may not have ended by then.
    const status = { ...early, leaderId: 1 }
    assert.match(
      statusScreen(status, LOOK),
      /^WAITING +this node replays its log, with \d+ entries left\n$/,
    )
    const ledger = new Ledger()
    ledger.merge([{ kind: 'disk-full', members: ['n1'], subject: '', count: 1 }])
    assert.equal(ledger.due(status, { nowMs: 0, afterMs: 0 }), [])
    await node.ready()
    assert.is(diagnose(node.status()).health, 'healthy')
    assert.is(ledger.due(node.status(), { nowMs: 0, afterMs: 0 }).length, 1)
    assert.is(events.filter((one) => one === 'config.changed').length, 1)
  } finally {
    await node.stop()
  }
})

test.run()
