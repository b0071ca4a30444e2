// timeout: 300 s
// long
/** A folder travels over several connections, which are all punched to the same node. */

import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { clientProgram } from '../../support/file-tour.ts'
import { CLI, cleanUp, TOPIC, temporaryDirectory } from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { limitUplink } from '../../support/process/uplink.ts'
import { outputOf } from '../objects/s3-programs.ts'

const inLab = natLabAllowed() ? test : test.skip
const FILES = Array.from({ length: 64 }, () => randomBytes(400_000))
let lab: NatLab

test.after.each(async () => {
  await lab?.close()
  await cleanUp()
})

inLab('a laptop in another home puts a folder, and gets it back', async () => {
  lab = await createNatLab(['keep', 'keep'])
  const [home, laptop] = lab.hosts as [NatHost, NatHost]
  await home.start({ args: ['--expect', '1'] }).ready()
  const cluster = ['--topic', TOPIC, '--bootstrap', lab.bootstrap]
  const raft = (...words: string[]): Promise<string> =>
    outputOf(laptop.run([process.execPath, CLI, ...words, ...cluster]))
  const source = temporaryDirectory()
  const target = temporaryDirectory()
  for (const [name, bytes] of FILES.entries()) writeFileSync(join(source, `${name}`), bytes)
  await raft('bucket', 'create', 'photos')
  await raft('files', 'put', source, 'photos/a/')
  await raft('files', 'get', 'photos/a/', `${target}/`)
  for (const [name, bytes] of FILES.entries())
    assert.ok(readFileSync(join(target, `${name}`)).equals(bytes))
})

inLab('a program there stores files, and keeps its lock on a thin uplink', async () => {
  lab = await createNatLab(['keep', 'keep'])
  const [home, laptop] = lab.hosts as [NatHost, NatHost]
  await home.start({ args: ['--expect', '1'] }).ready()
  const { bootstrap } = lab
  const node = (...words: string[]) => outputOf(laptop.run([process.execPath, ...words]))
  await node(CLI, 'bucket', 'create', 'bucket', '--topic', TOPIC, '--bootstrap', bootstrap)
  const cluster = [{ topic: TOPIC, bootstrap }]
  assert.match(await node(clientProgram(cluster)), 'done')
  // The file fits into one window, and takes more than twice the lock's TTL.
  limitUplink(laptop, 2)
  const put = "db.files.put('bucket', 'a', new Uint8Array(3e6), { signal })"
  const locked = `db.lock('a', ({ signal }) => ${put}, { ttlMs: 5000 })`
  assert.match(await node(clientProgram(cluster, locked)), 'size: 3000000')
})

test.run()
