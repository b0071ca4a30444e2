/** The short and the full help, and the words that users try first. */
import { existsSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { flagName } from '../../../cli/flags.ts'
import { JOIN, START } from '../../../cli/node/commands.ts'
import { HELP_SECTIONS, USUAL_COMMANDS } from '../../../cli/table.ts'
import { VERSION } from '../../../options/version.ts'
import { parsed } from '../../support/command-line.ts'

async function listedBy(line: string, pattern: RegExp): Promise<string[]> {
  const { code, stdout } = await parsed(line)
  assert.is(code, 0, line)
  return [...stdout.matchAll(pattern)].map(([, name = '']) => name).sort()
}

test('--help lists the usual commands, and --help-all all', async () => {
  const command = /^ {2}(?!raft-p2p)([a-z]\w+)/gm
  assert.equal(await listedBy('--help', command), [...USUAL_COMMANDS].sort())
  assert.equal(await listedBy('--help-all', command), Object.values(HELP_SECTIONS).flat().sort())
})

test('start and join list their usual flags with --help, and all with --help-all', async () => {
  for (const [name, { flags, usualFlags = [] }] of Object.entries({ start: START, join: JOIN })) {
    const flag = /^ {2}--([\w-]+)/gm
    assert.equal(await listedBy(`${name} --help`, flag), [...usualFlags].sort())
    assert.equal(await listedBy(`help ${name}`, flag), [...usualFlags].sort())
    assert.equal(
      await listedBy(`${name} --help-all`, flag),
      Object.keys(flags).map(flagName).sort(),
    )
  }
  assert.match((await parsed('start --help-all')).stdout, /--expect <N>[^(]*\(default: 1,/)
})

test('a short help has examples that parse, and names --help-all and the manual', async () => {
  for (const line of ['--help', 'start --help', 'join --help']) {
    const { stdout } = await parsed(line)
    const examples = [...stdout.matchAll(/^ {2}raft-p2p (.*)/gm)]
    assert.ok(examples.length > 0, line)
    for (const [, example = ''] of examples) assert.ok((await parsed(example)).meaning, example)
    assert.match(stdout, `raft-p2p ${line}-all\n`)
    assert.ok(existsSync(/^The manual: (.*docs\/README\.md)$/m.exec(stdout)?.[1] ?? ''), stdout)
  }
})

test('a flag that the short help omits still works, and is suggested', async () => {
  assert.is((await parsed('join t --heartbeat 1s')).meaning, 'join [t] --heartbeat=1s --topic=t')
  assert.match((await parsed('join t --heartbeet 1s')).stderr, 'Did you mean --heartbeat')
})

test('every command takes --help-all, but not after --', async () => {
  for (const name of ['put', 'bucket', 'members remove'])
    assert.equal(await parsed(`${name} --help-all`), await parsed(`${name} --help`))
  assert.is((await parsed('put k -- --help-all')).meaning, 'put [k] [--help-all]')
})

test('the words that users try first work, or name the right command', async () => {
  assert.equal(await parsed('version'), await parsed('--version'))
  assert.is((await parsed('version')).stdout, `${VERSION}\n`)
  assert.is((await parsed('apps')).meaning, 'functions list')
  assert.is((await parsed('apps logs shop')).meaning, 'functions logs [shop]')
  for (const [line, named] of Object.entries({
    'logs shop': /functions logs <name>/,
    restore: /undo --help.*backup restore --help/s,
    'rm a': /del --help.*files rm --help/s,
  })) {
    const { code, stderr } = await parsed(line)
    assert.is(code, 2, line)
    assert.match(stderr, named)
  }
  assert.match((await parsed('constructor')).stderr, /\nSee: raft-p2p --help-all$/)
})

test('the help of an unknown action is an error', async () => {
  for (const line of ['help bucket nope', 'bucket help nope']) {
    const { code, stderr } = await parsed(line)
    assert.is(code, 2, line)
    assert.match(stderr, 'there is no command bucket nope')
  }
})

test.run()
