// long
/** What stays when earlier code of an app runs again. No host runs, so the apps are only stored. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { callAdmin } from '../../../../client/admin/call.ts'
import { Apps } from '../../../../functions/deploy/apps.ts'
import { lastStarted, noteStarted } from '../../../../functions/store/last-started.ts'
import { type FunctionRecord, keyOf } from '../../../../functions/store/record.ts'
import { presentOf } from '../../../../functions/store/versions.ts'
import { type Access, accessOf } from '../../../../hosting/access.ts'
import { BackupLab } from '../../../support/backup-lab.ts'
import { cleanUp, raft, temporaryDirectory } from '../../../support/process/harness.ts'

let lab: BackupLab
let access: Access
let port = 9000

test.before(async () => {
  lab = await BackupLab.start()
  access = await accessOf(await lab.node.client())
})
test.after(() => lab.node.stop())
test.after(cleanUp)

async function deploy(name: string, text: string, ...flags: string[]): Promise<void> {
  const file = join(temporaryDirectory(), 'app.js')
  writeFileSync(file, `export default { fetch: () => new Response('${text}'), changed() {} }`)
  const { code, stderr } = await raft(['deploy', name, file, ...flags, '--data', lab.data])
  assert.is(code, 0, stderr)
}

async function configure(name: string, text: string, flags: string, limits: string[]) {
  await deploy(name, text, '--watch', `${text}/`, ...flags.split(' '))
  await lab.raft(`functions set ${name} WORD ${text}`)
  await new Apps(access.client).secret(name, 'KEY', text)
  await lab.raft(`functions allow ${name} ${limits[0]}`)
  await lab.raft(`functions memory ${name} ${limits[1]}`)
}

const generous = (name: string, text: string): Promise<void> =>
  configure(name, text, `--port ${++port} --host ${name}.test --keep-running --retries 2`, [
    '127.0.0.1:5432',
    '2GiB',
  ])
const plain = (name: string, text: string): Promise<void> =>
  configure(name, text, '--port none --host none --no-keep-running --retries none', [
    'none',
    'default',
  ])

function settingsOf(record: FunctionRecord): object {
  const { settings, secrets, port, hosts, allowed, memoryMb, keepsRunning } = record
  return { settings, secrets, port, hosts, allowed, memoryMb, keepsRunning }
}

function codeOf({ code, bundle, watch, retries }: FunctionRecord): object {
  return { code, bundle, watch, retries }
}

type Way = (name: string, point: number) => Promise<unknown>
const WAYS: Record<string, Way> = {
  rollback: (name) => lab.raft(`functions rollback ${name}`),
  dashboard: (name) => callAdmin(access.client, 'functions.rollback', { name }),
  undo: (name, point) => lab.raft(`undo app ${name} --at ${point} --yes`),
}

for (const [change, before, after] of [
  ['revoked', generous, plain],
  ['granted', plain, generous],
] as const) {
  const prepare = async (name: string) => {
    await before(name, 'old')
    const old = await presentOf(access, name)
    await noteStarted(access, old, (await access.client.getItem(keyOf(name)))?.revision ?? 0)
    const { id } = JSON.parse(await lab.raft('points take --json'))
    await after(name, 'new')
    return { old, id, present: await presentOf(access, name) }
  }

  for (const [way, goBack] of Object.entries(WAYS)) {
    test(`${way} keeps what was ${change} since, and so does the next deploy`, async () => {
      const name = `${way}-${change}`
      const { old, id, present } = await prepare(name)
      await goBack(name, id)
      const record = await presentOf(access, name)
      assert.equal([codeOf(record), settingsOf(record)], [codeOf(old), settingsOf(present)])
      await deploy(name, 'next')
      assert.equal(settingsOf(await presentOf(access, name)), settingsOf(present))
    })
  }

  test(`a copy and a host's fallback keep what was ${change} since`, async () => {
    const { old, id, present } = await prepare(change)
    await lab.raft(`undo app ${change} --at ${id} --to ${change}-copy --yes`)
    const copy = await presentOf(access, `${change}-copy`)
    const unaddressed = { ...settingsOf(present), port: null, hosts: [] }
    assert.equal([codeOf(copy), settingsOf(copy)], [codeOf(old), unaddressed])
    const fallback = (await lastStarted(access, present)) as FunctionRecord
    assert.equal([codeOf(fallback), settingsOf(fallback)], [codeOf(old), settingsOf(present)])
  })
}

test('a removed app returns with the settings that it had', async () => {
  await generous('removed', 'old')
  const old = await presentOf(access, 'removed')
  const { id } = JSON.parse(await lab.raft('points take --json'))
  await lab.raft('functions remove removed --yes')
  await lab.raft(`undo app removed --at ${id} --yes`)
  assert.equal(settingsOf(await presentOf(access, 'removed')), settingsOf(old))
})

test('a rollback names what stays, each with a command that removes it', async () => {
  await generous('told', 'old')
  assert.match(await lab.raft('functions rollback told', 3), /no earlier.*unset told WORD/s)
  await deploy('told', 'new')
  assert.match(await lab.raft('functions rollback told --dry-run'), 'unset told WORD')
  const output = await lab.raft('functions rollback told')
  assert.match(output, /^told has the code of version 1 again, now version 7\n.*schedules/)
  assert.match(output, /--port none\n.*--host none\n.*--no-keep-running/)
  for (const [, command = ''] of output.matchAll(/raft-p2p (functions .*)/g))
    await lab.raft(command)
  await deploy('told', 'next', '--port', 'none', '--host', 'none', '--no-keep-running')
  assert.not.match(await lab.raft('functions rollback told'), 'does not change')
})

test.run()
