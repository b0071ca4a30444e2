/** A command in plain prose gets no cluster flags, so it may act on another cluster when pasted. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { commandsOf, wordOf } from '../../cli/declaration.ts'
import { routeOf } from '../../cli/route.ts'
import { TABLE } from '../../cli/table.ts'
import { projectFiles, read, withoutComments } from './source.ts'

/** The files that may name a command in prose, by the reason. */
const EXEMPT = {
  'help and reference texts are about no cluster':
    /^cli\/(.*\/commands|help\/(cheat-sheets|completion|help-text)|program)\.ts|kinds\.ts|\/openapi\//,
  'only other programs show the text':
    /^node\/(gateway\/(etcd\/|ws\/refuse-upgrade|access\/user-access))|^server\/alerts\/|^objects\/s3\/|^client\/client|^protocol\/access-setting|^functions\/(host\/(host|router)|workerd\/(inside|bindings)\/)|service\/unit/,
  'a released format relays the text alone, and protocol/advice.ts reads it as that of an older node':
    /^node\/(raft\/change|members\/autopilot|transport\/links\/)|own-copies|host\/problems/,
  'the words are a label or a pattern, and no advice':
    /(advice|secure\/backup-key|hide-arguments|guests|progress-line|metrics\/traces)\.ts/,
}
const IN_PROSE = new RegExp(
  `raft-p2p ((${TABLE.map(wordOf).join('|')}|--help)\\b(?!:)|\\$\\{(?![^}]*version)).*`,
  'gi',
)
const SOURCES = projectFiles()
  .filter((path) => path.endsWith('.ts') && !/^(test|bench|examples|scripts|web)\//.test(path))
  .map((path) => ({ path, code: withoutComments(read(path)) }))

/** Returns the calls of `name` whose words begin with a literal command. */
function callsOf(name: string) {
  const call = new RegExp(`\\b${name}\\(\\s*(['\`])([a-z].*?)\\1`, 'g')
  return SOURCES.flatMap(({ path, code }) =>
    [...code.matchAll(call)].map(([, , words = '']) => {
      const route = routeOf(
        words
          .replace(/\$\{.*/, '')
          .trim()
          .split(' '),
        TABLE,
      )
      const specs = route === undefined ? [] : route.spec ? [route.spec] : commandsOf(route.entry)
      return { path, words, hasCluster: specs.some(({ flags }) => 'context NAME' in flags) }
    }),
  )
}

test('no command is advised in plain prose', () => {
  const found = SOURCES.filter(
    ({ path }) => !Object.values(EXEMPT).some((one) => one.test(path)),
  ).flatMap(({ path, code }) => (code.match(IN_PROSE) ?? []).map((line) => `${path}: ${line}`))
  assert.equal(found, [], 'write these with the functions of base/pure/advice.ts')
})

test('a command for the cluster exists, and takes its flags', () => {
  const calls = callsOf('onCluster')
  assert.ok(calls.length > 100)
  assert.equal(
    calls.filter(({ hasCluster }) => !hasCluster),
    [],
  )
})

test('a local command needs no cluster, or names one', () => {
  const isNamed = /--(help|data|connect|context|topic)|dataFlag|\{flags\}/
  assert.equal(
    callsOf('locally').filter(({ hasCluster, words }) => hasCluster && !isNamed.test(words)),
    [],
  )
})

test.run()
