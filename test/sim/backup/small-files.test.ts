// timeout: 300 s
// long
/**
 * Rule 67: each small file of a data directory in turn gets a flipped bit, is cut off, is emptied
 * and is deleted. The node starts with all its data, or names the file and a remedy that leads
 * there.
 */
import { cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { keepFlags, keptFlags } from '../../../cli/node/kept-flags.ts'
import { keepInvitation } from '../../../cli/node/kept-invitation.ts'
import { chooseNode } from '../../../cli/node/start-choice.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { readTopic } from '../../../directory/stored-topic.ts'
import { randomTopic } from '../../../protocol/secure/topic.ts'
import type { LocalNode } from '../../../server/local-node.ts'
import {
  BackupLab,
  command,
  filesIn,
  flipBit,
  LAB_TOPIC,
  nodeIn,
  outputOf,
} from '../../support/backup-lab.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

const DAMAGES: Record<string, (path: string) => void> = {
  flipped: flipBit,
  cut: (path) => truncateSync(path, statSync(path).size >> 1),
  emptied: truncateSync,
  deleted: rmSync,
}
const FILM = 'film'.repeat(6000)
/** A restored directory that has run, as a killed node leaves it. */
const whole = temporaryDirectory()
let clusterId = ''

test.before(async () => {
  const lab = await BackupLab.start()
  await lab.raft('put greeting hello')
  await lab.raft('bucket create films')
  await lab.put('films/one', FILM)
  for (const action of ['init', 'run']) await lab.raft(`backup ${action} T`)
  await lab.node.stop()
  await outputOf(`backup restore ${lab.target} --take-over --topic ${LAB_TOPIC} --data ${whole}`)
  const node = await nodeIn(whole)
  clusterId = `${node.status().clusterId}`
  await eventually('the notes of the disk', () => filesIn(whole).includes('objects.json'))
  const endpoint = readFileSync(join(whole, 'endpoint.json'))
  await node.stop()
  const others = {
    'endpoint.json': endpoint,
    'alerts.json': '[]',
    'dns-record.json': '{"name":"a","value":"b"}',
    'former-topics.json': JSON.stringify([randomTopic()]),
    folders: 'uploads\n',
  }
  for (const [name, content] of Object.entries(others)) writeFileSync(join(whole, name), content)
})

function copy(): string {
  const data = temporaryDirectory()
  cpSync(whole, data, { recursive: true })
  return data
}

/** Runs the last command that the message gives. */
async function follow(message: string, data: string): Promise<void> {
  const [, file] = /: rm (\S+)$/.exec(message) ?? []
  if (file !== undefined) return rmSync(file)
  const salvage = `recover --salvage --data ${data}`
  assert.match(message, `raft-p2p ${salvage}`)
  const [digits] = /(?<=--confirm )\w+/.exec((await command(`${salvage} --dry-run`)).output) ?? [
    clusterId.slice(0, 8),
  ]
  await outputOf(`${salvage} --confirm ${digits}`)
}

async function started(data: string, name: string, topic = LAB_TOPIC): Promise<LocalNode> {
  return nodeIn(data, { topic }).catch(async ({ message }: Error) => {
    assert.match(message, name)
    await follow(message, data)
    return nodeIn(data, { topic })
  })
}

test('the node starts, or names the file and a remedy that works', async () => {
  const small = filesIn(whole).filter((path) => !/^(wal|snapshots|objects\.d\/[^/]+)\//.test(path))
  for (const name of ['topic', 'identity.json', 'objects.json'])
    assert.ok(small.includes(name), name)
  for (const path of small)
    for (const [how, damage] of Object.entries(DAMAGES)) {
      if (how !== 'deleted' && statSync(join(whole, path)).size === 0) continue
      const data = copy()
      damage(join(data, path))
      const node = await started(data, basename(path))
      try {
        assert.is(await (await node.client()).get('greeting'), 'hello', `${path} ${how}`)
        await outputOf(`files get films/one ${data}.film --data ${data}`)
        assert.ok(`${readFileSync(`${data}.film`)}` === FILM, `${path} ${how}`)
        assert.is(readTopic(nodeDisk, data), LAB_TOPIC)
      } finally {
        await node.stop()
      }
    }
})

test('a damaged snapshot or log is named, with the restore of a backup as its remedy', async () => {
  for (const path of filesIn(whole).filter((one) => /^(wal|snapshots)\//.test(one)))
    for (const [how, damage] of Object.entries(DAMAGES)) {
      const data = copy()
      damage(join(data, path))
      const node = await nodeIn(data).catch(({ message }: Error) => {
        assert.match(
          message,
          how === 'deleted' ? dirname(path) : path,
          `${path} ${how}: ${message}`,
        )
        assert.match(message, 'raft-p2p backup restore')
      })
      if (node)
        assert.is(await (await node.client()).get('greeting').finally(() => node.stop()), 'hello')
    }
})

test('no flipped bit and no cut makes another topic of a generated one', () => {
  const data = temporaryDirectory()
  const bytes = Buffer.from(`${LAB_TOPIC}\n`)
  for (const [at, byte] of bytes.entries()) {
    const flipped = Array.from({ length: 8 }, (_, bit) =>
      Buffer.from(bytes).fill(byte ^ (1 << bit), at, at + 1),
    )
    for (const damaged of [bytes.subarray(0, at), ...flipped]) {
      writeFileSync(join(data, 'topic'), damaged)
      assert.ok([null, LAB_TOPIC].includes(readTopic(nodeDisk, data)), `${damaged}`)
    }
  }
})

test('a damaged topic file lets no other topic in, and a changed phrase is named', async () => {
  const data = copy()
  flipBit(join(data, 'topic'))
  assert.match(
    await nodeIn(data, { topic: randomTopic() }).then(String, String),
    'does not fit the given topic',
  )
  writeFileSync(join(data, 'topic'), 'the phrase of this clustes\n')
  await (await started(data, join(data, 'topic'), 'the phrase of this cluster')).stop()
})

test('`start` takes a lost topic from its invitation, or names the file', async () => {
  const data = copy()
  const root = temporaryDirectory()
  truncateSync(join(data, 'topic'))
  const wish = { env: { RAFT_P2P_DATA_ROOT: root }, data, topic: null, isNew: false } as never
  assert.match(await chooseNode(wish).then(String, String), `${data}/topic is missing or damaged`)
  keepInvitation(root, `${LAB_TOPIC}.${clusterId}`)
  assert.is((await chooseNode(wish)).topic, `${LAB_TOPIC}.${clusterId}`)
})

test('damaged flags of `start` never count as none, which would turn the public DHT on', () => {
  const root = temporaryDirectory()
  keepFlags(root, whole, new Map([['dht', { text: 'off', origin: '--dht' }]]))
  const file = join(root, 'raft-p2p', 'start-flags.json')
  for (const damage of [DAMAGES.cut, DAMAGES.emptied]) {
    damage?.(file)
    assert.throws(() => keptFlags(root, whole, null), /start-flags.json is damaged/)
  }
  rmSync(file)
  assert.is(keptFlags(root, whole, null).size, 0)
})

test.run()
