// timeout: 300 s
// long
/** The logs, commands, stops and health check of a program under `run`. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { REPORT_VARIABLE } from '../../../cli/service/start-report.ts'
import {
  cleanUp,
  eventually,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  hasFindings,
  type Machine,
  machinesOf,
  mayMount,
  ok,
  primaryOf,
  refused,
  started,
} from './lab.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

mounted('its last lines outlast its machine, and no reader of keys sees them', async () => {
  const [first, second] = await started(2)
  await ok(first, 'token rotate --yes')
  const following = new Running({
    command: [
      ...runtimeCommand('node'),
      ...`functions logs notes --follow --data ${first.node.options.data}`.split(' '),
    ],
  })
  await eventually('a line after the rotation', async () => {
    await first.sh('echo early >/proc/1/fd/1')
    return following.stdout.includes('early')
  })
  await first.sh('echo last words >/proc/1/fd/1')
  await eventually('the line', async () =>
    (await ok(first, 'functions logs notes')).includes('last words'),
  )
  await eventually('the followed line', () => following.stdout.includes('last words'))
  assert.match(first.run.stdout, 'last words\n')
  await first.run.kill()
  await primaryOf([second])
  assert.match(await ok(second, 'functions logs notes'), 'last words')
  assert.not.match(await ok(second, 'list volumes/notes/output/'), 'last words')
  await refused(second, 'functions set notes KEY value', 'environment of `run`')
})

mounted('exec sees the volume, and a stop on purpose is no finding', async () => {
  const [first] = await started(1)
  await first.sh('echo one >file')
  const data = ['--data', `${first.node.options.data}`]
  const line = `cd ${first.folder}; cat file; echo two >file; exit 7`
  const exec = () => raft(['exec', 'notes', ...data, '--', 'sh', '-c', line])
  const { code, stdout, stderr } = await exec()
  assert.equal([code, stdout], [7, 'one\n'], stderr)
  await hasFindings(first, 'volume-no-replica')
  await ok(first, 'functions stop notes')
  assert.match((await exec()).stderr, 'must run on this machine')
  await hasFindings(first, '')
  await ok(first, 'functions start notes')
  assert.is(await first.sh('cat file'), 'two\n')
})

mounted('a program that hangs is restarted', async () => {
  const [first] = await started(1, ['--health', '/pid'])
  const pid = await first.ask('/pid')
  await first.sh(`(sleep 4; kill -STOP ${pid}) >/dev/null 2>&1 &`)
  await first.says('the program does not answer /pid, and is started again')
  assert.is.not(await first.ask('/pid'), pid)
})

mounted(
  "a program's output neither enters the report of a service nor fails with its disk",
  async () => {
    const [first] = (await machinesOf(1)) as [Machine]
    const report = join(temporaryDirectory(), 'start')
    await first.join(
      [],
      ['env', `${REPORT_VARIABLE}=${report}`, 'sh', '-c', 'exec "$@" >/dev/full', 'sh'],
    )
    await first.sh('echo chatter >/proc/1/fd/2')
    await first.says('chatter')
    assert.match(readFileSync(report, 'utf8'), /is the primary[^\n]*\n$/)
    for (const word of ['one', 'two']) {
      await first.sh(`echo ${word} >/proc/1/fd/1`)
      await eventually(word, async () => (await ok(first, 'functions logs notes')).includes(word))
    }
  },
)

test.run()
