// long
/** What commands print can be given back to them: a configuration, settings and versions. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keyOf } from '../../../functions/store/record.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const data = temporaryDirectory()
const cwd = temporaryDirectory()
const env = { RAFT_P2P_DATA: data, RAFT_P2P_DATA_ROOT: temporaryDirectory() }

async function run(line: string, code = 0): Promise<{ stdout: string; stderr: string }> {
  const ended = await raft(line.split(' '), { env, cwd })
  assert.is(ended.code, code, `${line}: ${ended.stdout}${ended.stderr}`)
  return ended
}

const test = suite('reading back')
test.before(async () => {
  const args = ['--expect', '1', '--no-lan', '--dht', 'off', '--name', 'n1', '--memory', '1GiB']
  await new NodeProcess({ data, args }).ready()
})
test.after(cleanUp)

test('the output of --print-config is a config file that prints the same', async () => {
  const { stdout } = await run('join demo --name attic --print-config')
  writeFileSync(join(cwd, 'node.json'), stdout)
  assert.is((await run('join demo --config node.json --print-config')).stdout, stdout)
})

test('config uses the names of the manual, and shows the limit in force', async () => {
  const auto = 'auto (room for 333 MiB, from the memory of n1)'
  await eventually('the limit', async () =>
    (await run('status --json')).stdout.includes('"limitedBy"'),
  )
  const { stdout } = await run('config')
  assert.match(stdout, `\nmax-state = ${auto}\n`)
  assert.match(stdout, '\nmax-voters = 5\n')
  assert.not.match(stdout, /^\w*[A-Z]/m)
  const one = await run('config get max-state')
  assert.is(one.stdout, `${2 ** 30}\n`)
  assert.match(one.stderr, auto)
  assert.is(JSON.parse((await run('config --json')).stdout).settings.maxStateBytes, 2 ** 30)

  assert.match((await run('config set max-state=1GiB')).stdout, /^max-state = 1GiB\nNow /)
  assert.match((await run('config')).stdout, `\nmax-state = ${2 ** 30}\n`)
  assert.not.match((await run('config')).stdout, 'isMaxStateChosen')
  assert.match((await run('config set max-state=auto')).stdout, /^max-state = auto\nNow /)
})

test('a rollback with --to can be repeated, and one without warns that it goes further', async () => {
  const present = async (): Promise<unknown> => {
    const { stdout } = await run('functions --json')
    return /"version":(\d+)/.exec(stdout)?.[1]
  }
  for (const text of ['one', 'two', 'three']) {
    writeFileSync(join(cwd, 'app.js'), `export default { fetch: () => new Response('${text}') }`)
    await run('deploy shop app.js --engine built-in')
  }
  assert.match((await run('functions rollback shop --to 1 --dry-run')).stdout, 'code of version 1')
  assert.not.match((await run('functions rollback shop')).stderr, 'further back')
  assert.match((await run('functions rollback shop')).stderr, /further back, to .* version 1\b/)
  assert.is(await present(), '5')

  assert.match((await run('functions rollback shop --to 3')).stdout, 'now version 6')
  assert.match((await run('functions rollback shop --to 3')).stdout, 'code of version 3 already')
  assert.match((await run('functions rollback shop --to 9', 3)).stderr, 'version 9')
  assert.is(await present(), '6')
  assert.match((await run('functions rollback shop --dry-run')).stdout, 'code of version 2')
})

test('a rollback goes to the code that ran before, which failed deploys do not push out', async () => {
  const deploy = (text: string) => {
    writeFileSync(join(cwd, 'app.js'), `export default { fetch: () => new Response('${text}') }`)
    return run('deploy cafe app.js --engine built-in')
  }
  const planned = async (flags = '') =>
    JSON.parse((await run(`functions rollback cafe --dry-run --json${flags}`)).stdout).codeOf
  await deploy('good')
  for (let round = 0; round < 6; round++) {
    await deploy(`bad ${round}`)
    assert.is(await planned(), 1)
    await run('functions rollback cafe')
  }
  // The odd versions are rollbacks to version 1.
  assert.is(await planned(' --to 11'), 1)
  assert.is(await planned(' --to 12'), 12)
  const { stderr } = await run('functions rollback cafe --to 2', 3)
  assert.equal(stderr.match(/(?<=Version )\d+/g), ['12', '10', '8', '6', '1'])
})

test('--to brings back a deleted app that has Durable Object classes', async () => {
  writeFiles(cwd, {
    'rooms/main.js': 'export class Room {}\nexport default { fetch: () => new Response() }',
    'rooms/wrangler.json': JSON.stringify({
      name: 'rooms',
      main: 'main.js',
      compatibility_date: '2025-01-01',
      durable_objects: { bindings: [{ name: 'ROOM', class_name: 'Room' }] },
      migrations: [{ tag: 'v1', new_sqlite_classes: ['Room'] }],
    }),
  })
  await run('deploy rooms')
  await run(`del ${keyOf('rooms')}`)
  assert.match((await run('functions rollback rooms --to 1')).stdout, 'now version 2')
})

test.run()
