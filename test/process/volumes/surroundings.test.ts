// timeout: 300 s
// long
/** A program finds what it finds on any machine, but not the secrets of the cluster. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { Machine, machinesOf, mayMount, ok, primaryOf, started } from './lab.ts'

const mounted = mayMount() ? test : test.skip
const asRoot = process.getuid?.() === 0 ? mounted : test.skip
test.after.each(cleanUp)

const single = async () => (await machinesOf(1))[0] as Machine

mounted('the program has another pid at each start', async () => {
  const [first] = await started(1)
  const pids = new Set([await first.ask('/pid')])
  for (let count = 1; count <= 2; count++) {
    await first.ask('/exit?code=7').catch(() => {})
    await eventually('the failure', () => first.run.stderr.split('exit code 7').length > count)
    pids.add(await first.ask('/pid'))
  }
  assert.ok(pids.size > 1, `${[...pids]}`)
})

asRoot('the program sees a disk that is mounted later', async () => {
  const first = await single()
  const point = temporaryDirectory()
  await first.join(
    [],
    ['unshare', '--mount', 'sh', '-c', 'mount --make-rshared / && exec "$@"', 'sh'],
  )
  await first.sh('true')
  const mount = `mount -t tmpfs none ${point} && echo disk > ${point}/name`
  execFileSync('nsenter', ['--mount', '--target', `${first.run.pid}`, 'sh', '-c', mount])
  assert.is(await first.sh(`cat ${point}/name`), 'disk\n')
})

mounted("the program gets every variable but raft-p2p's own", async () => {
  const first = await single()
  const given = { 'spring.datasource.url': 'a "b" $c\n', "-it's\\ odd": '', code: 'mine' }
  const words = Object.entries({ ...given, RAFT_P2P_TLS_CA: '' }).map((pair) => pair.join('='))
  await first.join([], ['env', '--', ...words])
  const env = await first.ask('/env')
  for (const [name, value] of Object.entries(given)) assert.is(env[name], value, name)
  assert.equal(
    Object.keys(env).filter((name) => name.startsWith('RAFT_P2P')),
    [],
  )
})

mounted('signals reach the program, and a replica ignores them', async () => {
  const machines = await started(2)
  const sent: string[] = []
  await machines[0].sh('true')
  for (const signal of ['SIGHUP', 'SIGUSR2', 'SIGUSR1', 'SIGQUIT'] as const) {
    for (const { run } of machines) run.signal(signal)
    sent.push(signal)
    await eventually(signal, async () => `${await machines[1].ask('/signals')}` === `${sent}`)
  }
  for (const { run } of machines) assert.is(run.exit, null)
})

mounted("a terminal's hang-up stops `run`, but another SIGHUP does not", async () => {
  const first = await single()
  const pidFile = join(temporaryDirectory(), 'pid')
  const terminal = `
import os, pty, signal, sys
pid, master = pty.fork()
if pid == 0: os.execvp(sys.argv[1], sys.argv[1:])
open('${pidFile}', 'w').write(str(pid))
def hang_up(*_):
  os.close(master); print('status', os.waitpid(pid, 0)[1], flush=True); os._exit(0)
signal.signal(signal.SIGUSR1, hang_up)
while True: os.write(2, os.read(master, 9999))`
  await first.join([], ['python3', '-c', terminal])
  await first.sh('true')
  process.kill(Number(fs.readFileSync(pidFile, 'utf8')), 'SIGHUP')
  await eventually('the signal', async () => `${await first.ask('/signals')}` === 'SIGHUP')
  first.run.signal('SIGUSR1')
  await first.run.ended()
  assert.match(first.run.stdout, /^status \d+/)
})

mounted('`run` may start together with a new cluster', async () => {
  const machines: Machine[] = []
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const port = await freePort()
  for (let at = 1; at <= 3; at++) {
    const args = ['--no-lan', '--expect', '3']
    const node = new NodeProcess({
      data: temporaryDirectory(),
      listen: `127.0.0.1:${await freePort()}`,
      env,
      args,
    })
    machines.push(
      Object.assign(new Machine(node, [port, await freePort()]), { host: `127.0.0.${at}` }),
    )
    await node.url()
    machines.at(-1)?.start()
    if (at === 2) await machines[1]?.says('waiting')
  }
  assert.is(await (await primaryOf(machines)).sh('echo here | tee value'), 'here\n')
  for (const { run } of machines) assert.is(run.exit, null, run.tail())
})

mounted('each change has its own time, and holes take no space', async () => {
  const [first, second] = await started(2)
  const seen = await first.python(`
import mmap, os
file = os.open('busy', os.O_RDWR | os.O_CREAT)
print(len({os.pwrite(file, b'x', 0) and os.fstat(file).st_mtime_ns for _ in range(300)}))
file = os.open('sparse', os.O_RDWR | os.O_CREAT)
os.pwrite(file, b'x' * 2 ** 14, 2 ** 38); os.ftruncate(file, 2 ** 39)
print(os.lseek(file, 0, os.SEEK_DATA) == 2 ** 38, os.lseek(file, 2 ** 38, os.SEEK_HOLE) - 2 ** 38)
file = os.open('mapped', os.O_RDWR | os.O_CREAT); os.ftruncate(file, 2 ** 26)
mapped = mmap.mmap(file, 2 ** 26); mapped[2 ** 25] = 1
print(os.lseek(file, 0, os.SEEK_DATA) <= 2 ** 25, os.fstat(file).st_blocks > 0)`)
  assert.is(seen, '300\nTrue 16384\nTrue True\n')
  await first.run.kill()
  assert.is(await second.sh('du -k sparse; tar -cS sparse | wc -c'), '16\tsparse\n20480\n')
})

asRoot('owners and groups are kept, and a program may switch its user', async () => {
  const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
  fs.mkdirSync(first.folder, { mode: 0o755 })
  fs.writeFileSync(join(first.folder, 'imported'), '', { mode: 0o644 })
  fs.chownSync(join(first.folder, 'imported'), 11, 12)
  await first.join()
  const asOther = 'setpriv --reuid 21 --regid 22 --clear-groups'
  const denied = await first.sh(`umask 022; mkdir -m 2777 shared; chgrp 33 shared; touch packed
    tar -c --owner 41 --group 42 packed | (cd shared; tar -x --numeric-owner); rm packed
    ${asOther} mkdir shared/inner; ${asOther} touch shared/inner/file; ${asOther} touch imported`)
  assert.match(denied, /^touch: [^\n]*imported.: Permission denied\n$/)
  const list = "stat -c '%n %u:%g %a' imported shared/* shared/inner/file"
  const wanted =
    'imported 11:12 644\nshared/inner 21:33 2755\nshared/packed 41:42 644\nshared/inner/file 21:33 644\n'
  assert.is(await first.sh(list), wanted)
  await first.run.kill()
  await second.join()
  assert.is(await second.sh(list), wanted)
  const copy = join(temporaryDirectory(), 'copy')
  await ok(first, `volumes copy notes ${copy}`)
  assert.is(`${execFileSync('sh', ['-c', list], { cwd: copy })}`, wanted)
})

mounted('the program finds no secret of the cluster, and cannot uncover one', async () => {
  const first = await single()
  const { data } = first.node.options
  const home = temporaryDirectory()
  const others = temporaryDirectory()
  const env = [
    `HOME=${home}`,
    `RAFT_P2P_DATA_ROOT=${home}`,
    `RAFT_P2P_TOPIC_FILE=${others}/topic`,
    'XDG_CONFIG_HOME=',
  ]
  fs.writeFileSync(`${others}/topic`, 'secret')
  fs.writeFileSync(`${others}/harmless`, 'harmless\n')
  await first.join([], ['env', ...env])
  await first.sh('true')
  const later = [`${home}/raft-p2p/contexts.json`, `${home}/.config/raft-p2p/topic`]
  for (const path of later) fs.writeFileSync(path, 'secret')
  const read = `cat ${[`${data}/endpoint.json`, `${others}/*`, ...later].map((path) => `${path} /proc/*/root${path}`).join(' ')} 2>/dev/null | sort -u`
  assert.is(await first.sh(read), 'harmless\n')
  const uncover = `umount -l ${data} ${others}/topic 2>/dev/null; mount --bind /tmp /mnt 2>/dev/null; cat /mnt/*/endpoint.json 2>/dev/null; ${read}`
  assert.is(await first.sh(uncover), 'harmless\n')
  assert.is(await first.sh(`unshare -Urm sh -c '${uncover}'`), 'harmless\n')
  assert.is(await first.sh('grep -l TOPIC_FILE /proc/[0-9]*/environ 2>/dev/null'), '')
})

mounted(
  "the node's own files stay hidden when they are replaced, and cannot be moved",
  async () => {
    const [first] = (await machinesOf(1)) as [Machine]
    const folder = join(temporaryDirectory(), 'own')
    fs.mkdirSync(folder)
    const config = join(folder, 'node.json')
    fs.writeFileSync(config, '{}')
    await first.node.stop()
    Object.assign(first.node.options, {
      args: [...(first.node.options.args ?? []), '--config', config],
    })
    first.node.restart()
    await first.node.ready()
    await first.join()
    assert.is(await first.sh(`cat ${config}`), '')
    assert.match(await first.sh(`mv ${folder} ${folder}-moved`), 'busy')
    fs.writeFileSync(`${config}.new`, '{ }')
    fs.renameSync(`${config}.new`, config)
    const isCovered = async () => (await first.sh(`cat ${config}`)) === ''
    await eventually('the new cover', isCovered)
    fs.rmSync(config)
    fs.writeFileSync(config, '{  }')
    await eventually('the cover of a file with the same number', isCovered)
  },
)

test.run()
