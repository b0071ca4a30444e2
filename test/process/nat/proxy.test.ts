// timeout: 1200 s
// long
/** A laptop in a fourth home has only a roaming token, and no router forwards a port. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PROXY_PORTS } from '../../../protocol/proxy.ts'
import { closeBrowser, hasBrowser, openPage } from '../../support/browser.ts'
import { downloaded, dropFiles } from '../../support/dashboard.ts'
import {
  agreed,
  CLI,
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  type Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { nodeInUse } from '../../support/process/proxy.ts'
import { areInstalled, fileWith, prints } from '../etcd/programs.ts'
import { type AppNode, startApps } from '../functions/workerd/app-cluster.ts'
import { chatProject, say, shows } from '../functions/workerd/chat.ts'
import { outputOf } from '../objects/s3-programs.ts'

const inLab = natLabAllowed() ? test : test.skip
const withPrograms = areInstalled('rclone', 'restic') ? inLab : test.skip
const FILES = [9e6, 3e6, 1000].map((size) => randomBytes(size))
/** It is several times what a page sends ahead, and what a node fetches ahead. */
const FILM_BYTES = 20e6
let lab: NatLab
let laptop: NatHost
let apps: AppNode[]
let proxy: Running

const raft = (...words: string[]) => laptop.run([process.execPath, CLI, ...words])
const shell = (line: string) =>
  outputOf(laptop.run(['sh', '-ec', line], { AWS_EC2_METADATA_DISABLED: 'true' }))
const sentBytes = (): number =>
  Number(
    /eth0:(?:\s*\d+ ){8}\s*(\d+)/.exec(readFileSync(`/proc/${proxy.pid}/net/dev`, 'utf8'))?.[1],
  )

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['keep', 'keep', 'keep', 'keep'])
  laptop = lab.hosts[3] as NatHost
  apps = await startApps(
    lab.hosts.slice(0, 3).map((machine, at) => ({ machine, args: ['--name', `n${at}`] })),
  )
  const [first] = apps as [AppNode]
  await first.raft('bucket', 'create', 'photos')
  const token = await first.raft(
    'user',
    'add',
    'laptop',
    '--roaming',
    '--write-bucket',
    'photos',
    '--call',
    '*',
  )
  await outputOf(
    raft('context', 'add', 'home', '--token', token.trim(), '--bootstrap', lab.bootstrap),
  )
  await outputOf(raft('context', 'use', 'home'))
  proxy = raft('proxy')
  await nodeInUse(proxy)
})
test.after(async () => {
  await closeBrowser()
  await lab?.close()
  await cleanUp()
})

/** Runs `up` beside the files, and kills the node in use meanwhile. `down` must fetch them. */
async function acrossKill(up: string, down: string): Promise<void> {
  const source = temporaryDirectory()
  const target = temporaryDirectory()
  for (const [at, bytes] of FILES.entries()) writeFileSync(join(source, `${at}`), bytes)
  const before = sentBytes()
  const uploaded = shell(`cd ${source}; ${up}`)
  await Promise.race([uploaded, eventually('a part of it', () => sentBytes() - before > 2e6)])
  const at = Number((await nodeInUse(proxy)).slice(1))
  const victim = apps[at] as AppNode
  assert.ok(sentBytes() - before < 12e6, 'the upload is still under way')
  await victim.killAll()
  await uploaded
  await shell(`cd ${target}; ${down}`)
  for (const [name, bytes] of FILES.entries())
    assert.ok(readFileSync(join(target, `${name}`)).equals(bytes))
  victim.node.restart()
  await agreed(apps.map(({ node }) => node))
}

withPrograms('rclone outlasts the node in use', async () => {
  const rclone = `rclone --config ${fileWith(await outputOf(raft('bucket', 'access', 'photos')))}`
  await acrossKill(
    `${rclone} --bwlimit 3M copy . laptop:photos/a`,
    `${rclone} copy laptop:photos/a .`,
  )
})

withPrograms('restic does too', async () => {
  const variables = await outputOf(raft('bucket', 'access', 'photos', '--format', 'env'))
  const restic = `${variables} RESTIC_PASSWORD=a restic --no-cache -r s3:http://127.0.0.1:${PROXY_PORTS.s3}/photos/b`
  await shell(`${restic} init`)
  await acrossKill(`${restic} --limit-upload 3000 backup .`, `${restic} restore latest --target .`)
})

inLab('it finds the nodes again in another network', async () => {
  laptop.cut()
  await eventually('the loss', () => proxy.stderr.endsWith('searching\n'))
  laptop.move()
  laptop.heal()
  const api = await laptop.door(PROXY_PORTS.api)
  await eventually(
    () => proxy.tail(),
    async () => (await http(api, '/readyz')).status === 200 || pause(500, false),
    3 * DEADLINE_MS,
  )
})

;(hasBrowser ? inLab : test.skip)(
  'Chromium uses the chat, and uploads a film in the dashboard',
  async () => {
    await apps[0]?.raft('deploy', chatProject(), '--host', '127.0.0.1')
    const { page } = await openPage(await laptop.door(PROXY_PORTS.apps))
    await say(page, 'hello')
    await shows(page, 'hello\n')
    const terminal = laptop.run([
      'script',
      '-qfec',
      `${process.execPath} ${CLI} dashboard`,
      '/dev/null',
    ])
    const [, port, fragment, appsPort] = await prints(
      terminal,
      /127\.0\.0\.1:(\d+)(\/\?apps=(\d+)#\S+)\s+This/,
    )
    await page.goto((await laptop.door(Number(port))) + fragment)
    await page.getByRole('link', { name: 'Overview' }).click()
    await page.getByText('n2', { exact: true }).first().waitFor()
    await page.getByRole('link', { name: `.localhost:${appsPort}/` }).waitFor()
    assert.is((await http(await laptop.door(Number(appsPort)), '/')).status, 200)
    assert.is(await page.getByText('Ask them too').count(), 0)
    const file = join(temporaryDirectory(), 'film')
    const bytes = randomBytes(FILM_BYTES)
    writeFileSync(file, bytes)
    await page.getByRole('link', { name: 'Buckets' }).click()
    await page.getByRole('button', { name: 'photos' }).click()
    await dropFiles(page, file)
    await page.getByRole('button', { name: 'Dismiss' }).waitFor({ timeout: 10 * DEADLINE_MS })
    const outcome = await page.getByRole('region', { name: 'Uploads' }).innerText()
    assert.match(outcome, '1 of 1 stored', outcome)
    assert.ok((await downloaded(page, 'film'))[1].equals(bytes))
    terminal.write('\x03')
    assert.is((await terminal.ended()).code, 0, terminal.tail())
  },
)

inLab('removing the user locks out its proxy and its commands', async () => {
  await apps[0]?.raft('user', 'remove', 'laptop')
  for (const running of [proxy, raft('status')])
    await eventually(
      () => running.tail(),
      () => running.stderr.includes('belongs to no user'),
    )
})

test.run()
