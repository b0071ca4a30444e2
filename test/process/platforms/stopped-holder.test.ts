// long
/** A stopped node whose lock refuses connections, as on macOS, keeps its directory. */
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { haveRelease, LAST_RELEASE } from '../../support/release.ts'
import { nodeOf, type Version } from '../data/versions.ts'
import { MACOS_ERRORS, mayHideProc, WITHOUT_PROC } from './macos.ts'

/** As commands do that look for the node: each connection stays in the queue. */
async function fillBacklog(data: string): Promise<void> {
  const name = readdirSync(`${data}/lock`).find((one) => one.endsWith('.sock'))
  for (;;) {
    const socket = connect(`${data}/lock/${name}`)
    const failure = await once(socket, 'connect').catch((error: NodeJS.ErrnoException) => error)
    socket.destroy()
    if (!Array.isArray(failure)) return assert.is(failure.code, 'EAGAIN')
  }
}

async function assertKeptOut(node: NodeProcess): Promise<void> {
  const { running } = node
  const listens = () => running.events.some(({ event }) => event === 'node.listening')
  await eventually('the second node ends or listens', () => running.exit !== null || listens())
  assert.not(listens(), 'two nodes run in one directory')
  assert.match(running.stderr, /Another live process uses|Could not lock/)
}

function keepsItsDirectory(holder: Version, starters: readonly Version[], prefix: string[]) {
  return async () => {
    const data = temporaryDirectory()
    const options = { data, prefix, env: MACOS_ERRORS, args: ['--expect', '1', '--dht', 'off'] }
    const first = nodeOf(holder, options)
    await first.url()
    first.running.signal('SIGSTOP')
    await eventually('the node is stopped', () => isStopped(first))
    await fillBacklog(data)
    for (const starter of starters) await assertKeptOut(nodeOf(starter, options))
    await first.kill()
    const next = nodeOf('present', options)
    await next.url()
    await next.stop()
    assert.equal(readdirSync(`${data}/lock`), [])
  }
}

function isStopped({ pid }: NodeProcess): boolean {
  return readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') T ')
}

const withRelease = mayHideProc() && haveRelease(LAST_RELEASE) ? test : test.skip

test.after.each(cleanUp)
withRelease(
  'without /proc, until kill -9',
  keepsItsDirectory('present', ['present', LAST_RELEASE], WITHOUT_PROC),
)
withRelease(
  'a node of the last release too',
  keepsItsDirectory(LAST_RELEASE, ['present'], WITHOUT_PROC),
)
withRelease('and where the kernel lists its sockets', keepsItsDirectory('present', ['present'], []))
test.run()
