/** The files that `run --service` writes. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { programEnv } from '../../../cli/run/namespace.ts'
import { programOf, type Unit, unitIn } from '../../../cli/service/unit.ts'
import {
  environmentOf,
  environmentText,
  flagWordsOf,
  volumeUnitText,
} from '../../../cli/service/volume-unit.ts'

const UNIT: Unit = {
  ...{ isSystem: true, data: '/srv/50% "a"', user: 'ops', volume: 'notes', env: {} },
  command: ['/bin/node', '/bin/raft-p2p', 'run', 'notes', '--', 'join', '$A %n', '"\\', ''],
  ...{ workingDirectory: '/srv/50% b', hasLowPort: false },
}
const textOf = (unit: Unit): string =>
  volumeUnitText(
    unit,
    { name: 'raft-p2p-run-notes', topicPath: '/etc/raft-p2p/topic-notes' },
    { uid: 1000, umask: 0o27, stopMs: 90_000 },
  )
const wanted = (flags: Record<string, unknown>, env = {}) => ({ flags, io: { env } })

test('odd words are quoted, and are read back', () => {
  const text = textOf(UNIT)
  assert.match(text, ' run notes -- join "$$A %%n" "\\"\\\\" ""\n')
  const { env: _, ...read } = unitIn(text) as Unit
  assert.equal({ ...read, env: {} }, UNIT)
  assert.equal(programOf(UNIT), ['/bin/node', '/bin/raft-p2p'])
})

test('the unit is ordered after the node, but does not depend on it', () => {
  assert.match(textOf(UNIT), '\nAfter=raft-p2p.service user@1000.service\n')
  assert.match(textOf({ ...UNIT, isSystem: false }), '\nAfter=raft-p2p.service\n')
  assert.not.match(textOf(UNIT), /^(Requires|BindsTo|PartOf)=/m)
})

test('only `run` is signalled, and the program gets no limits of the node', () => {
  for (const line of ['KillMode=mixed', 'Restart=always', 'TimeoutStopSec=150', 'UMask=0027'])
    assert.match(textOf(UNIT), `\n${line}\n`)
  assert.not.match(textOf(UNIT), /MALLOC|NoNewPrivileges/)
})

test('the flags have no secret, and a later `context use` cannot redirect them', () => {
  const flags = { service: true, volume: 'data', local: ['a,b', '-c'], token: 'secret' }
  const own = ['--volume=data', '--local=a,b', '--local=-c']
  assert.equal(flagWordsOf(wanted(flags), '/t'), [...own, '--context=local'])
  assert.equal(flagWordsOf(wanted(flags, { RAFT_P2P_TOPIC: 'secret' }), '/t'), own)
  assert.equal(flagWordsOf(wanted({ ...flags, topic: 'secret', context: 'home' }), '/t'), [
    ...own,
    '--topic-file=/t',
  ])
})

test("the environment has the line's token, and nothing of the login", () => {
  const env = { PATH: '/a', SSH_AUTH_SOCK: '/b', 'BASH_FUNC_f%%': '()', RAFT_P2P_TOKEN: 'other' }
  assert.equal(environmentOf(wanted({}, env)), { PATH: '/a', RAFT_P2P_TOKEN: 'other' })
  assert.is(environmentOf(wanted({ token: 'own' }, env)).RAFT_P2P_TOKEN, 'own')
  assert.equal(environmentOf(wanted({ context: 'home' }, env)), { PATH: '/a' })
  assert.is(environmentText({ B: '"$`\\\n%', A: '' }), 'A=""\nB="\\"\\$\\`\\\\\n%"\n')
})

test('a variable whose name systemd refuses still reaches the program', () => {
  const env = environmentOf(wanted({}, { 'spring.datasource.url': 'a "b"' }))
  assert.equal(Object.keys(env), ['RAFT_P2P_RUN_VARIABLES'])
  assert.equal(programEnv(env), { 'spring.datasource.url': 'a "b"' })
})

test.run()
