// long
/** install.sh with small archives, and the checks of Node's files in the build of an archive. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { unlistedLibraries } from '../../../scripts/archives/inner-libraries.ts'
import {
  findNode,
  fromMakers,
  NODE_VERSION,
  unpackNode,
} from '../../../scripts/archives/node-runtime.ts'
import { run, sha256Of } from '../../../scripts/archives/programs.ts'
import { printed } from '../../stage/operator.ts'
import { canMount } from '../../support/process/disk-cluster.ts'
import { cleanUp, ROOT, temporaryDirectory } from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import { writeFiles } from '../../support/project-files.ts'
import { areInstalled } from '../etcd/programs.ts'
import { standInArchive } from './stand-in-archive.ts'

const SCRIPT = join(ROOT, 'scripts/archives/install.sh')
const onLinux = areInstalled('flock') ? test : test.skip
const onDisk = canMount() ? onLinux : test.skip
test.after(cleanUp)

function archiveOf(program: string, arch?: string): string {
  const files = {
    'top/runtime/node': `#!/bin/sh\n${program}\n`,
    'top/filler': new Uint8Array(600_000),
  }
  return standInArchive(writeFiles(temporaryDirectory(), files), arch)
}

function install(prefix: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  return spawnSync('sh', [SCRIPT, '--prefix', prefix, ...args], {
    encoding: 'utf8',
    env: { ...process.env, ...env },
  })
}

const newPrefix = () => join(temporaryDirectory(), "it's a [$prefix]")
const versionAt = (prefix: string) => run('/', join(prefix, 'bin/raft-p2p'))
const foldersAt = (prefix: string) => readdirSync(join(prefix, 'lib/raft-p2p/versions')).length

onLinux('its hints work as pasted, and upgrades keep only the previous version', () => {
  const prefix = newPrefix()
  const { stdout } = install(prefix, [archiveOf('echo 1 "$2"')])
  assert.is(run('/', 'sh', '-c', printed(stdout, 'For a new cluster: ').slice(19)), '1 start')
  assert.is(run('/', 'sh', '-c', `${printed(stdout, 'export')}; raft-p2p`), '1')
  for (const version of ['2', '3']) {
    assert.match(install(prefix, [archiveOf(`echo ${version}`)]).stdout, 'service restart')
    assert.equal([versionAt(prefix), foldersAt(prefix)], [version, 2])
  }
})

onLinux('a wrong archive is refused, and the old version stays', () => {
  const prefix = newPrefix()
  install(prefix, [archiveOf('echo 1')])
  const cut = archiveOf('echo 2')
  const unlisted = archiveOf('echo 2')
  truncateSync(cut, statSync(cut).size - 4)
  rmSync(join(dirname(unlisted), 'SHA256SUMS'))
  for (const [reason, ...args] of [
    ['the checksum of', cut],
    ['could not be unpacked', cut, '--sha256', sha256Of(cut)],
    ['a checksum is required', unlisted],
    ['is for linux-riscv', archiveOf('echo 2', 'riscv')],
    ['does not run here', archiveOf('exit 1')],
    ['one archive is required', cut, unlisted],
    ['no readable file', 'missing'],
  ]) {
    const { status, stderr } = install(prefix, args)
    assert.match(stderr, reason as string)
    assert.equal([status === 0, versionAt(prefix), foldersAt(prefix)], [false, '1', 1])
  }
  const args = [unlisted, `--sha256=${sha256Of(unlisted).toUpperCase()}`]
  const lock = join(prefix, 'lib/raft-p2p/lock')
  assert.throws(
    () => run('/', 'flock', lock, 'sh', SCRIPT, '--prefix', prefix, ...args),
    /another install is running/,
  )
  assert.equal([install(prefix, args).status, versionAt(prefix)], [0, '2'])
})

onLinux(
  'with versions/ on another disk, it removes neither other folders nor the one in use',
  () => {
    const prefix = newPrefix()
    const disk = writeFiles(temporaryDirectory(), { 'photos/1': '' })
    run('/', 'mkdir', '-p', join(prefix, 'lib/raft-p2p'))
    run('/', 'ln', '-s', disk, join(prefix, 'lib/raft-p2p/versions'))
    for (const program of ['echo 1', 'exit 1']) install(prefix, [archiveOf(program)])
    assert.equal([versionAt(prefix), existsSync(join(disk, 'photos/1'))], ['1', true])
  },
)

onLinux('it reads the usual forms of a checksum', () => {
  const prefix = newPrefix()
  const archive = archiveOf('echo 1')
  const sum = sha256Of(archive)
  for (const line of [`\uFEFF${sum}  a.tar.gz\r\n`, `SHA256 (a.tar.gz) = ${sum}\r\n`]) {
    writeFiles(dirname(archive), { SHA256SUMS: line })
    assert.is(install(prefix, [archive]).stderr, '')
  }
  assert.is(install(prefix, [archive, '--sha256', `sha256:${sum}`]).stderr, '')
  assert.match(install(prefix, [archive, '--sha256', sum.slice(1)]).stderr, '64 hex digits')
  assert.match(install(prefix, [archive, '--sha256', '0'.repeat(64)]).stderr, 'is damaged')
})

onLinux('of the archives beside it, it takes the one for this machine with the checksum', () => {
  const prefix = newPrefix()
  const wanted = archiveOf('echo 2')
  const folder = dirname(wanted)
  const add = (name: string, from: string) => cpSync(from, join(folder, `raft-p2p-${name}.tar.gz`))
  const script = join(folder, 'install.sh')
  const attempt = () => spawnSync('sh', [script, '--prefix', prefix], { encoding: 'utf8' })
  cpSync(SCRIPT, script)
  assert.match(attempt().stderr, 'an archive is required')
  add(`1-linux-${process.arch}`, archiveOf('echo 1'))
  add('2-linux-riscv', wanted)
  assert.match(attempt().stderr, 'one archive is required')
  add(`2-linux-${process.arch} (1)`, wanted)
  assert.equal([attempt().status, versionAt(prefix)], [0, '2'])
})

onLinux('--join passes all further words to the node, which finds the lock free', () => {
  const prefix = newPrefix()
  const lock = join(prefix, 'lib/raft-p2p/lock')
  const archive = archiveOf(`shift; [ $# = 1 ] || flock -n "$LOCK" printf '%s|' "$@"`)
  const words = ['--join', 'rp1a', '--s3=false', '--name', 'a b']
  const { stdout } = install(prefix, [archive, ...words], { LOCK: lock })
  assert.is(
    stdout.split('\n').at(-1),
    existsSync('/run/systemd/system')
      ? 'service|install|rp1a|--s3=false|--name|a b|--functions|'
      : 'start|rp1a|--s3=false|--name|a b|',
  )
  assert.not.match(stdout, 'For a new cluster')
  assert.match(install(prefix, [archive, '--join']).stderr, '--join needs an invitation')
})

onLinux('it names a missing program, and a 32-bit system on a 64-bit kernel', () => {
  const archive = archiveOf('exit 1')
  const tools = temporaryDirectory()
  for (const name of 'sh id uname sha256sum dirname cut grep mkdir readlink'.split(' '))
    run('/', 'sh', '-c', `ln -s "$(command -v ${name})" ${tools}`)
  assert.match(install(newPrefix(), [archive], { PATH: tools }).stderr, 'flock is required')
  const shims = temporaryDirectory()
  writeFileSync(join(shims, 'getconf'), '#!/bin/sh\necho 32\n', { mode: 0o755 })
  const PATH = `${shims}:${process.env.PATH}`
  assert.match(install(newPrefix(), [archive], { PATH }).stderr, 'this one has 32 bits')
})

onLinux('it leaves the command of another install alone', () => {
  const prefix = writeFiles(newPrefix(), { 'bin/raft-p2p': 'of npm' })
  assert.match(install(prefix, [archiveOf('echo 1')]).stderr, 'belongs to another install')
  assert.is(readFileSync(join(prefix, 'bin/raft-p2p'), 'utf8'), 'of npm')
})

onDisk('a full disk leaves the old version, and no remains', () => {
  const prefix = newPrefix()
  const unmount = mountDisk(prefix, 1_000_000)
  try {
    install(prefix, [archiveOf('echo 1')])
    assert.match(install(prefix, [archiveOf('echo 2')]).stderr, 'could not be unpacked')
    assert.equal([versionAt(prefix), foldersAt(prefix)], ['1', 1])
  } finally {
    unmount?.()
  }
})

onLinux('a signal after any step leaves the old version up to the switch, and then the new', () => {
  const prefix = newPrefix()
  const shims = temporaryDirectory()
  const old = archiveOf('echo 1')
  const next = archiveOf('echo 2')
  const steps = join(shims, 'steps')
  // Each program that changes the disk notes its name, and the chosen one then signals the script.
  for (const name of ['mkdir', 'rm', 'mktemp', 'chmod', 'tar', 'sync', 'ln', 'mv']) {
    const real = name === 'sync' ? ':' : run('/', 'sh', '-c', `command -v ${name}`)
    const shim = `#!/bin/sh\n${real} "$@" || exit\necho ${name} >>${steps}\n[ "$(wc -l <${steps})" != "$AT" ] || kill -s "$SIGNAL" "$SCRIPT_PID"\n`
    writeFileSync(join(shims, name), shim, { mode: 0o755 })
  }
  writeFileSync(join(shims, 'sh'), '#!/bin/sh\nSCRIPT_PID=$$ exec /bin/sh "$@"\n', { mode: 0o755 })
  const PATH = `${shims}:${process.env.PATH}`
  for (const SIGNAL of ['KILL', 'TERM']) {
    let at = 0
    for (let status: number | null = null; status !== 0 && at < 30;) {
      assert.is(install(prefix, [old], { PATH }).status, 0)
      assert.ok(foldersAt(prefix) <= 2)
      rmSync(steps)
      status = install(prefix, [next], { PATH, SIGNAL, AT: `${++at}` }).status
      const done = readFileSync(steps, 'utf8')
      assert.is(versionAt(prefix), done.includes('mv') ? '2' : '1', `${SIGNAL} after ${done}`)
    }
    assert.ok(at > 9 && at < 30, `${at} steps`)
  }
})

test("Node is taken from its makers' files only if their checksum fits", async () => {
  const top = `node-v${NODE_VERSION}-linux-arm64`
  const folder = writeFiles(temporaryDirectory(), {
    [`${top}/bin/node`]: 'node',
    [`${top}/bin/npm`]: '',
    [`${top}/LICENSE`]: '',
  })
  const file = join(folder, `${top}.tar.gz`)
  run(folder, 'tar', '-czf', file, top)
  writeFiles(folder, {
    'SHASUMS256.txt': `${'0'.repeat(64)}  ${top}.tar.xz\n${sha256Of(file)}  ${top}.tar.gz\n`,
  })
  unpackNode(fromMakers(folder, 'arm64'), join(folder, 'good'))
  assert.equal(readdirSync(join(folder, 'good')).sort(), ['LICENSE', 'node'])
  assert.throws(() => fromMakers(folder, 'x64'), /must list node-v/)
  const mirror = createServer(({ url = '' }, response) => {
    const path = join(folder, url.replace(`/dist/v${NODE_VERSION}/`, ''))
    if (existsSync(path)) response.end(readFileSync(path))
    else response.writeHead(404).end()
  }).unref()
  await once(mirror.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(mirror.address() as AddressInfo).port}/dist/`
  const download = (arch: 'x64' | 'arm64'): Promise<string> =>
    findNode(url, temporaryDirectory(), arch)
      .then((node) => unpackNode(node, join(folder, 'downloaded')))
      .then(() => readFileSync(join(folder, 'downloaded/node'), 'utf8'), String)
  assert.is(await download('arm64'), 'node')
  assert.match(await download('x64'), 'status 404')
  appendFileSync(file, '\0')
  assert.match(await download('arm64'), 'SHA-256')
  mirror.close().closeAllConnections()
  assert.match(await download('arm64'), /download failed.*npm run archives -- --node-from npm$/s)
  assert.throws(() => unpackNode(fromMakers(folder, 'arm64'), join(folder, 'bad')), /SHA-256/)
  assert.not.ok(existsSync(join(folder, 'bad')))
})

test('a library without a licence notice is found in an executable', () => {
  const crate = 'rules_rust++crate+crates_vendor__'
  const paths = [
    'boringssl+',
    '+http+new-cpp',
    `${crate}icu_calendar-2.4.0`,
    `${crate}new_crate-0.1.0`,
  ]
  const workerd = Buffer.from(paths.map((path) => `external/${path}/src/a`).join('\0'))
  assert.equal(unlistedLibraries('workerd', workerd), ['new-cpp', 'new_crate'])
  const esbuild = Buffer.from('\ndep\tgolang.org/x/sys\tv0\ndep\tgolang.org/x/new\tv0')
  assert.equal(unlistedLibraries('esbuild', esbuild), ['golang.org/x/new'])
  assert.throws(() => unlistedLibraries('workerd', esbuild), /names none/)
})

test.run()
