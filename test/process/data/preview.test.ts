// long
/**
 * An operator brings data of the preview (test/fixtures/preview) to this version, with the commands
 * that it is told to run.
 */
import { createHash } from 'node:crypto'
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { deriveTopic } from '../../../options/topic.ts'
import { createNode } from '../../../server/node.ts'
import {
  cleanUp,
  NodeProcess,
  put,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  filesIn,
  listAll,
  listedByPreview,
  PREVIEW_FIXTURES,
  PREVIEW_TOPIC,
  previewBackup,
  previewDirectory,
  refusal,
} from '../../support/storage/preview.ts'

const preview = suite('data of the preview')
preview.after.each(cleanUp)

function started(data: string, topic = PREVIEW_TOPIC, ...args: string[]): NodeProcess {
  return new NodeProcess({ topic, data, args: ['--no-lan', ...args] })
}

async function listedBy(node: NodeProcess): Promise<string[]> {
  const db = await connect((await node.ready()).replace('http', 'ws'))
  const list = async (prefix: string, options: object) => db.listBytes(prefix, options)
  return listAll({ list }).finally(() => db.close())
}

function contentsOf(path: string): string[] {
  return filesIn(path).map((name) => {
    const hash = createHash('sha256').update(readFileSync(join(path, name)))
    return `${name} ${hash.digest('hex')}`
  })
}

/** Also shows a file that was made and removed again. */
function stateOf(path: string): unknown {
  return [statSync(path).mtimeMs, readdirSync(path, { recursive: true }), contentsOf(path)]
}

/** Runs `recover` as it asks to be run, and returns the new clusterId. */
async function recovered(data: string, ...args: string[]): Promise<string> {
  const asked = await raft(['recover', '--data', data, ...args])
  assert.match(asked.stderr, 'data of the preview')
  const [, digits = ''] = /--confirm (\w+)/.exec(asked.stderr) ?? []
  const done = await raft(['recover', '--data', data, ...args, '--confirm', digits, '--json'])
  assert.is(done.code, 0, done.stdout)
  return JSON.parse(done.stdout).clusterId
}

preview('join and createNode change nothing, and name the command', async () => {
  const root = temporaryDirectory()
  const discovery = (await deriveTopic(PREVIEW_TOPIC)).discoveryKey.toHex().slice(0, 16)
  const data = previewDirectory('follower', `${root}/raft-p2p/${discovery}/1`)
  const before = stateOf(data)
  const command = `\`raft-p2p recover --data ${data}\``
  for (const args of [[], ['--data', data]]) {
    const env = { RAFT_P2P_DATA_ROOT: root }
    const { code, stderr } = await raft(['join', PREVIEW_TOPIC, '--no-lan', ...args], { env })
    assert.is(code, 1)
    assert.match(stderr, command)
  }
  const refused = await refusal(createNode({ topic: PREVIEW_TOPIC, data, lan: false }))
  assert.is(refused.code, 'preview-data')
  assert.match(refused.message, command)
  const dumped = await raft(['wal', 'dump', data])
  assert.is(dumped.code, 0)
  assert.match(dumped.stdout, 'kind=command')
  assert.equal(stateOf(data), before)
  assert.match((await raft(['doctor', '--data', data])).stdout, 'raft-p2p recover')
})

preview('recover imports one node, and another one joins it', async () => {
  const data = previewDirectory('follower')
  const other = previewDirectory('uncommitted')
  const kept = contentsOf(data).filter((line) => !/^(topic|endpoint)/.test(line))
  const clusterId = await recovered(data)
  assert.equal(contentsOf(`${data}/archive-1`), kept)
  const node = started(data)
  assert.equal(await listedBy(node), listedByPreview('follower'))

  const rejoined = await raft(['rejoin', '--data', other])
  assert.match(rejoined.stdout, /raft-p2p invite.* on a member, and paste the line/)
  const second = started(other, `${PREVIEW_TOPIC}.${clusterId}`)
  assert.equal(await listedBy(second), listedByPreview('follower'))
  const { revision } = JSON.parse((await put(await second.url(), 'after', 'all')).text)
  assert.ok(revision > 1e12, 'no revision comes twice')

  // What `rejoin` has archived can still be imported.
  await recovered(`${other}/archive-1`)
})

preview('an import that was cut short is completed by the next one', async () => {
  // As after a crash while the old files are archived: the new ones are written, and the log has
  // moved.
  const data = previewDirectory('seeded')
  const done = previewDirectory('seeded')
  await recovered(done)
  mkdirSync(`${data}/reseeding`)
  renameSync(`${done}/snapshots`, `${data}/reseeding/snapshots`)
  await raft(['recover', '--data', data]).then(({ stderr }) => assert.match(stderr, '--confirm'))
  for (const name of ['wal', 'identity.json']) {
    renameSync(`${done}/${name}`, `${data}/reseeding/${name}`)
  }
  mkdirSync(`${data}/archive-1`)
  renameSync(`${data}/wal`, `${data}/archive-1/wal`)
  assert.match((await raft(['join', PREVIEW_TOPIC, '--data', data])).stderr, 'raft-p2p recover')
  assert.is((await raft(['recover', '--data', data])).code, 0)
  assert.equal(await listedBy(started(data)), listedByPreview('seeded'))
})

preview('snapshot restore imports a backup', async () => {
  for (const name of ['follower', 'empty']) {
    const data = temporaryDirectory()
    const restored = await raft(['snapshot', 'restore', previewBackup(name), '--data', data])
    assert.is(restored.code, 0, restored.stderr)
    const node = started(data)
    assert.equal(await listedBy(node), listedByPreview(name))
    await node.stop()
  }
})

preview('a damaged backup is still called damaged', async () => {
  const flipped = previewBackup('follower')
  const cut = previewBackup('follower')
  writeFileSync(flipped, readFileSync(flipped).fill(0, 500_000, 500_001))
  truncateSync(cut, 500_000)
  for (const file of [flipped, cut]) {
    const refused = await raft(['snapshot', 'restore', file, '--data', temporaryDirectory()])
    assert.is(refused.code, 1)
    assert.match(refused.stderr, 'is damaged')
  }
})

preview("an application's state machine is imported with --machine", async () => {
  const data = previewDirectory('own-machine')
  const machine = ['--machine', join(PREVIEW_FIXTURES, 'tally.mjs')]
  assert.is((await raft(['recover', '--data', data])).code, 2)
  await recovered(data, ...machine)
  const url = await started(data, PREVIEW_TOPIC, ...machine).ready()
  const db = await connect(url.replace('http', 'ws'))
  const { body } = await db.command(Buffer.from('!')).finally(() => db.close())
  assert.is(Buffer.from(body).toString(), 'abcdefghijklmnopqrstuvwxyz!')
})

preview('a node that never joined starts as it is', async () => {
  await started(previewDirectory('never-joined'), PREVIEW_TOPIC, '--expect', '1').ready()
})

preview('the hint for damaged data does not suggest --salvage, which would refuse it', async () => {
  const data = previewDirectory('seeded')
  truncateSync(join(data, 'wal/0000000026.wal'), 6000)
  const { stderr } = await raft(['recover', '--data', data])
  assert.match(stderr, 'Run recover on another node')
  assert.not.match(stderr, '--salvage')
})

preview.run()
