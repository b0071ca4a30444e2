/**
 * A flag that the cluster's settings overrule is named in the log: at a restart, and by a node that
 * has just joined or founded.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createLog } from '../../../../options/log.ts'
import { randomTopic } from '../../../../protocol/secure/topic.ts'
import { createNode, type LocalNode } from '../../../../server/node.ts'
import { within } from '../../../support/stand-in-cluster.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'
import { eventually } from '../../../support/wait.ts'

const TOPIC = randomTopic()

const overruled = suite('overruled flags')

function starting(data: string, maxVoters: number, lines: string[]): Promise<LocalNode> {
  return createNode(
    {
      topic: TOPIC,
      data,
      expect: 1,
      maxVoters,
      listen: { host: '127.0.0.1', port: 0 },
      dht: 'off',
      lan: false,
      local: false,
    },
    { log: createLog({ format: 'json', level: 'info', write: (line) => lines.push(line) }) },
  )
}

function warnings(lines: readonly string[]): string[] {
  return lines.flatMap((line) => {
    const { event, text } = JSON.parse(line) as { event: string; text?: string }
    return event === 'config.overruled' ? [text ?? ''] : []
  })
}

overruled('a restart with another flag than the cluster has is warned once', async () => {
  const data = temporaryDirectory()
  const lines: string[] = []
  const first = await starting(data, 5, lines)
  await within(
    eventually('a leader', () => first.status().role === 'leader'),
    20_000,
  )
  await first.stop()
  assert.equal(warnings(lines), [])
  lines.length = 0
  const second = await starting(data, 7, lines)
  try {
    await eventually('a leader again', () => second.status().role === 'leader')
    await eventually('the warning', () => warnings(lines).length > 0)
    assert.equal(warnings(lines).length, 1)
    assert.match(warnings(lines)[0] ?? '', /--max-voters 7 is ignored: the cluster has it at 5/)
  } finally {
    await second.stop()
  }
})

overruled.run()
