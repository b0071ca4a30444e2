/** Advice goes to the cluster of the command that has printed it. */

import { truncateSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { MachineMemory } from '../../../base/machine-memory.ts'
import {
  advice,
  locally,
  messageIn,
  onCluster,
  onMachine,
  onMember,
} from '../../../base/pure/advice.ts'
import { clusterFlagAdder, wordsElsewhere } from '../../../cli/advice.ts'
import {
  CommandError,
  type Io,
  markDone,
  report,
  reportFailure,
  warn,
} from '../../../cli/command.ts'
import { CHEAT_SHEETS } from '../../../cli/help/cheat-sheets.ts'
import { IgnoreList } from '../../../functions/build/project/ignore-list.ts'
import type { Secret } from '../../../functions/build/project/secret-files.ts'
import { checkStoredData } from '../../../node/local/node-memory.ts'
import type { Log } from '../../../options/log.ts'
import { RaftError, readErrorBody } from '../../../protocol/errors.ts'
import { errorBody } from '../../../protocol/protocol.ts'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const test = suite('advice')
test.after(cleanUp)

const inProd = clusterFlagAdder({ flags: { context: 'prod' } }, {})
const DATA = 'my: raft-p2p status, `raft-p2p points`.txt'

/** Returns an error's message as the command line shows it after the way over the wire. */
function received(body: object): string {
  return inProd(messageIn(new RaftError(readErrorBody(Buffer.from(JSON.stringify(body))))))
}

test('a command for a member gets no flags of a laptop', () => {
  assert.is(inProd(onMember('invite')), 'raft-p2p invite')
  assert.is(
    clusterFlagAdder({ flags: { data: '/d' } }, {})(onMember('invite')),
    'raft-p2p invite --data /d',
  )
  const argv = ['backup', '--context', 'prod', 'get', 'my file', '--token=secret', '--at', '1']
  assert.is(wordsElsewhere(argv), "backup get 'my file' --at 1")
})

test('only a command for the cluster gets its flags', () => {
  const text = advice`${onCluster('lock a')} -- true; ${onMachine('n2', 'status')}; ${locally('stop')}`
  assert.is(inProd(text), 'raft-p2p lock a --context prod -- true; raft-p2p status; raft-p2p stop')
})

test("the user's data is altered in no report, warning or error", () => {
  const text = advice`${DATA} ${onCluster('points')}`
  for (const json of [false, true]) {
    const printed: string[] = []
    const stdout = { write: (one: string) => printed.push(one) }
    const io = { stdout, stderr: stdout, addClusterFlags: inProd } as unknown as Io
    report({ io, json }, { text }, [text])
    warn(io, text)
    for (const error of [new CommandError('io', text), new CommandError('io', '', text)])
      reportFailure(error, { io, json, debug: false })
    assert.is(printed.length, 4)
    for (const one of [...printed, received(errorBody('quota', text))])
      assert.match(one, `${DATA} raft-p2p points --context prod`)
  }
})

test('a program gets plain text', () => {
  const { message, hint } = new CommandError('io', onCluster('status'), onCluster('points'))
  assert.equal([message, hint], ['raft-p2p status', 'raft-p2p points'])
  assert.is(errorBody('quota', onCluster('status')).message, 'raft-p2p status')
})

test('the commands in a message without `commands` get the flags, here marked by @', () => {
  for (const text of [
    'delete keys, or see `raft-p2p status@`',
    'bring the other zone back, or run `raft-p2p bucket set a.b --zones 1@`',
    'let them in with: raft-p2p members add <whole key>@',
    'it enters again with: raft-p2p rejoin',
    `"${DATA}": there is no user of this name; \`raft-p2p user list@\` shows all`,
    'this version of raft-p2p supports levels up to 5',
  ])
    assert.is(
      received({ code: 'quota', message: text.replace('@', '') }),
      text.replace('@', ' --context prod'),
    )
})

test('malformed commands from a node leave its message as it is', () => {
  const message = 'see raft-p2p status'
  const span = { start: 4, end: 19, on: 'cluster' }
  const faults = [{ start: 0 }, { start: -15 }, { end: 20 }, { end: -1 }, { end: '19' }, { on: 1 }]
  for (const commands of [7, [null], ...faults.map((one) => [{ ...span, ...one }])])
    assert.is(received({ code: 'quota', message, commands }), message)
  assert.is(
    received({ code: 'quota', message, commands: [span, span] }),
    `${message} --context prod`,
  )
})

test('paths are quoted, and secrets are never printed', () => {
  const addClusterFlags = clusterFlagAdder(
    { flags: { token: 'secret', topic: 'secret', data: '/a $&' } },
    {},
  )
  assert.is(
    addClusterFlags(onCluster('points')),
    "raft-p2p points --data '/a $&' --topic <topic> --token <token>",
  )
})

test('a failure after a step does not say that nothing was changed', () => {
  let printed = ''
  const io = { stderr: { write: (text: string) => (printed += text) } } as unknown as Io
  markDone({ io }, 'version 2 is stored')
  reportFailure(new CommandError('io', 'nothing was changed'), { io, json: false, debug: false })
  assert.is(
    printed,
    'raft-p2p: nothing more was changed\n  Done before this failure: version 2 is stored\n',
  )
})

test('the advised line !NAME deploys a file with brackets in its name', () => {
  const folder = writeFiles(temporaryDirectory(), { '.assetsignore': '!data/[id].json' })
  const asks = (certainty: Secret['certainty']) =>
    new IgnoreList(folder, () => {}).asksFor('data/[id].json', { what: '', certainty })
  assert.equal([asks('possible'), asks('likely'), asks('certain')], [true, true, false])
})

test('a start asks for the least memory with which it does not warn', () => {
  const folder = writeFiles(temporaryDirectory(), { 'snapshots/1.snapshot': '' })
  truncateSync(`${folder}/snapshots/1.snapshot`, 200 * 2 ** 20)
  const warningWith = (mib: number): string => {
    let warning = ''
    const memory = { bytes: mib * 2 ** 20, swapBytes: 0 } as MachineMemory
    checkStoredData(folder, 1, memory, ((_, __, fields) => {
      warning = `${fields?.text}`
    }) as Log)
    return warning
  }
  const asked = Number(/needs about (\d+) MiB/.exec(warningWith(128))?.[1])
  assert.is(warningWith(asked + 1), '')
  assert.match(warningWith(asked - 1), 'needs about')
})

test('a cheat sheet changes only names of its own', () => {
  const scripts = Object.values(CHEAT_SHEETS).map(({ script }) => script)
  const lines = scripts.join('\n').match(/^raft-p2p (put|del|deploy|undo|\w+ (rm|remove)) .*/gm)
  assert.equal(
    lines?.filter((line) => !/ cheat[/-]/.test(line)),
    [],
  )
})

test.run()
