/** Advice goes to the cluster of the command that has printed it. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { aimOf } from '../../../cli/advice.ts'
import { CommandError, type Io, markDone, reportFailure } from '../../../cli/command.ts'
import { CHEAT_SHEETS } from '../../../cli/help/cheat-sheets.ts'
import { TABLE } from '../../../cli/table.ts'

const test = suite('advice')

test('the flags go to the end of each command for the cluster, here marked by @', () => {
  const aim = aimOf({ flags: { context: 'prod' } }, TABLE)
  for (const text of [
    'See which members are missing with: raft-p2p status@',
    'Look with: raft-p2p members@, then try again',
    'Run `raft-p2p bucket set a.b --zones 1@` first, or: raft-p2p layout drain 1 2@.',
    'raft-p2p functions secret shop KEY@ < FILE; for dev, a line',
    'raft-p2p members add <whole key>@ && raft-p2p files check@',
    "  raft-p2p deploy .@\n  raft-p2p d1 execute DB --command 'a, b;\n'\\''c'\\'''@",
    'raft-p2p backup schedule ../b --keep 1d:7d,1w:1y@',
    'raft-p2p lock a@ -- true',
    'An operator admits it on a member: raft-p2p members add abc',
    'On a member, run: raft-p2p invite',
    'raft-p2p stop && raft-p2p rejoin',
    'raft-p2p status --connect URL, or: raft-p2p txn --help',
    'raft-p2p 0.4.0, because raft-p2p does not provide it',
  ]) {
    const expected = text.replaceAll('@', ' --context prod')
    assert.is(aim(text.replaceAll('@', '')), expected)
    assert.is(aim(expected), expected)
  }
  assert.is(aim('raft-p2p status', 'Ask on another machine'), 'raft-p2p status')
})

test('paths are quoted, and secrets are never printed', () => {
  const aim = aimOf({ flags: { token: 'secret', topic: 'secret', data: '/a $&' } }, TABLE)
  assert.is(
    aim('raft-p2p points'),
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

test('a cheat sheet changes only names of its own', () => {
  const scripts = Object.values(CHEAT_SHEETS).map(({ script }) => script)
  const lines = scripts.join('\n').match(/^raft-p2p (put|del|deploy|undo|\w+ (rm|remove)) .*/gm)
  assert.equal(
    lines?.filter((line) => !/ cheat[/-]/.test(line)),
    [],
  )
})

test.run()
