// timeout: 300 s
// long
/** A folder travels over several connections, which are all punched to the same node. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CLI, cleanUp, TOPIC, temporaryDirectory } from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { outputOf } from '../objects/s3-programs.ts'

const inLab = natLabAllowed() ? test : test.skip
const FILES = Array.from({ length: 64 }, () => randomBytes(400_000))
let lab: NatLab

test.after(async () => {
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
  const [source, target] = [temporaryDirectory(), temporaryDirectory()]
  for (const [name, bytes] of FILES.entries()) writeFileSync(join(source, `${name}`), bytes)
  await raft('bucket', 'create', 'photos')
  await raft('files', 'put', source, 'photos/a/')
  await raft('files', 'get', 'photos/a/', `${target}/`)
  for (const [name, bytes] of FILES.entries())
    assert.ok(readFileSync(join(target, `${name}`)).equals(bytes))
})

test.run()
