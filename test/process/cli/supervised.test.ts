// long
/** Nodes whose supervisor repeats one command line, as Docker Compose does. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator, printed } from '../../stage/operator.ts'
import { cleanUp, type Running } from '../../support/process/harness.ts'

const IN_COMPOSE = 'env RAFT_P2P_COMPOSE_SERVICE=node'
test.after.each(cleanUp)

test('a removed node idles alone, and the hint after its rejoin has the invitation', async () => {
  const site = new Operator()
  await site.run('raft-p2p topic > topic')
  const line = `${IN_COMPOSE} RAFT_P2P_DATA_ROOT=root raft-p2p join --topic-file topic --stay-left`
  const nodes: Running[] = []
  for (const name of ['n1', 'n2', 'n3']) nodes.push(await site.join(`${line} --name ${name}`))
  const slots = join(site.home, 'root/raft-p2p')
  const slot = (number: number) => join(slots, `${readdirSync(slots)[0]}`, `${number}`)
  await site.healthy(slot(2), 3)
  await site.run(`raft-p2p put k v --data ${slot(2)}`)
  await site.run(`raft-p2p members remove n1 --yes --data ${slot(2)}`)
  await nodes[0]?.waitForEvent('node.idle')
  for (const node of nodes) await node.stop()

  // With a marker file, a container under a new host name would skip this slot and join again.
  assert.not.match(readdirSync(slot(1)).join(), 'retired')
  await site.join(line)
  await site.join(line)
  assert.is(await site.run(`raft-p2p get k --data ${slot(2)}`), 'v')
  const third = await site.run(line.replace(' --stay-left', ''), 1)
  assert.match(third, 'was removed')

  const hint = await site.run(`raft-p2p rejoin --yes --data ${slot(1)}`)
  assert.match(hint, /in place of its topic: --topic-file \S+invitation/)
  assert.not.match(hint, 'docker compose start')
})

test('after a restore, the printed steps replace the topic of an empty cluster', async () => {
  const site = new Operator()
  await site.run('raft-p2p topic > old-topic; raft-p2p topic > shared')
  const old = await site.join('raft-p2p join --topic-file old-topic --expect 1 --data old')
  await site.run('raft-p2p put k v --data old')
  await site.run('mkdir vault; raft-p2p backup init vault --key-file key --data old')
  await site.run('raft-p2p backup run vault --key-file key --data old')
  await old.stop()

  const program = `${IN_COMPOSE} RAFT_P2P_DEFAULT_TOPIC_FILE=shared raft-p2p`
  const restore = 'backup restore vault --key-file key --topic-file old-topic --take-over --yes'
  const copy = printed(await site.run(`${program} ${restore}`), '--entrypoint cp node ')
  await site.run(copy.replace('--entrypoint cp node', 'cp'))
  await site.join(`${program} join --expect 1`)
  assert.is(await site.run(`${program} get k`), 'v')
})

test.run()
