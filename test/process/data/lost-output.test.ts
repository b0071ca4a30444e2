// long
/**
 * A command that reports success has lost nothing: backups, full disks, pipes, sudo, nohup and
 * repeated restores.
 */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  get,
  NodeProcess,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { output, shell, startShell } from './shell.ts'

const ALONE = ['--no-lan', '--dht', 'off', '--expect', '1', ...QUICK_ELECTIONS]
/** More than a pipe holds. */
const LARGE = 'x'.repeat(500_000)
const SERVICE = 54_321

const data = temporaryDirectory()
const backup = `${temporaryDirectory()}/backup`
let node: NodeProcess

function place(): { readonly cwd: string; readonly data: string } {
  return { cwd: temporaryDirectory(), data }
}

/** A file that is made again under its name counts as another one. */
function filesIn(folder: string): string[] {
  return fs.readdirSync(folder).flatMap((name) => {
    const found = fs.statSync(`${folder}/${name}`, { throwIfNoEntry: false })
    return found === undefined ? [] : [`${name} ${found.ctimeMs}`]
  })
}

/** Starts a save, and waits until it has its temporary file. */
async function startSave(cwd: string) {
  const before = filesIn(cwd)
  const save = startShell('exec $R snapshot save backup --json --timeout 10m', { cwd, data })
  await eventually('a temporary file', () => filesIn(cwd).some((file) => !before.includes(file)))
  return save
}

const lost = suite('commands lose nothing')

lost.before(async () => {
  node = new NodeProcess({ data, args: ALONE })
  await putUntilAcknowledged(await node.ready(), 'large', LARGE)
  await output(`$R snapshot save ${backup}`, place())
})
lost.after(cleanUp)

lost(
  'of two overlapping saves the later one is killed: the first leaves a whole backup',
  async () => {
    const at = place()
    fs.writeFileSync(`${at.cwd}/backup`, 'old')
    fs.chmodSync(`${at.cwd}/backup`, 0o640)
    node.running.signal('SIGSTOP')
    const first = await startSave(at.cwd)
    try {
      await (await startSave(at.cwd)).kill()
      const interrupted = await startSave(at.cwd)
      assert.is((await interrupted.stop()).signal, 'SIGTERM')
    } finally {
      node.running.signal('SIGCONT')
    }
    assert.is((await first.ended()).code, 0, first.tail())
    const hash = createHash('sha256').update(fs.readFileSync(`${at.cwd}/backup`))
    assert.is(hash.digest('hex'), JSON.parse(first.stdout).sha256)
    assert.is(fs.statSync(`${at.cwd}/backup`).mode & 0o777, 0o640)
    assert.equal(fs.readdirSync(at.cwd), ['backup'], 'no temporary file stays')
  },
)

lost('a save replaces no pipe and no link', async () => {
  const at = place()
  const refused = await shell('mkfifo pipe && $R snapshot save pipe', at)
  assert.is(refused.code, 1)
  assert.match(refused.stderr, 'not a regular file')
  await output('ln -s real link && $R snapshot save link && test -p pipe -a -L link -a -s real', at)
})

lost('a backup goes through pipes, and a cut one is refused', async () => {
  const at = place()
  const saved = await shell('$R snapshot save - | gzip > backup.gz', at)
  assert.is(saved.code, 0, saved.stderr)
  assert.match(saved.stderr, /^OK - {2}\(\d+ bytes/)
  assert.equal(fs.readdirSync(at.cwd), ['backup.gz'])
  const cut = await shell(`head -c 9000 ${backup} | $R snapshot restore - --data new`, at)
  assert.is(cut.code, 1)
  assert.match(cut.stderr, 'stdin is damaged, or not all of it is there')
  assert.match((await shell('$R snapshot restore backup.gz --data new', at)).stderr, 'gunzip')
  await output('gunzip < backup.gz | $R snapshot restore - --data new', at)
  await output('$R snapshot restore <(gunzip < backup.gz) --data other', at)
  const restored = new NodeProcess({ data: `${at.cwd}/new`, args: ALONE })
  assert.is(await get(await restored.ready(), 'large'), LARGE)
  await restored.kill()
})

lost('output that does not fit is exit code 1', async () => {
  // A limit on the size of files cuts a write short, as a full disk does.
  const cases = [
    ['topic', 0, 'node'],
    ['--help', 1, 'node'],
    ['list --json', 100, 'node'],
    ['snapshot save -', 100, 'node'],
    ['get large', 100, 'node'],
    ['get large', 100, 'bun'],
    ['get large', 100, 'deno'],
  ] as const
  for (const [command, blocks, runtime] of cases) {
    const script = `trap '' XFSZ; ulimit -f ${blocks}; $R ${command} > file`
    const { code, stderr } = await shell(script, { ...place(), runtime })
    assert.is(code, 1, `${command} on ${runtime}: ${stderr}`)
    assert.match(stderr, 'stdout cannot be written')
    assert.not.match(stderr, 'OK')
  }
})

lost('a reader that ends early is harmless, but not for a backup', async () => {
  assert.is(await output('$R get large | head -c 3', place()), 'xxx')
  assert.is((await shell('$R snapshot save - | head -c 3', place())).code, 1)
})

lost('contexts that are added at once are all kept', async () => {
  const add = 'for n in 1 2 3 4 5 6; do $R context add c$n --connect ws://127.0.0.1:$n >&2 & done'
  const script = `export RAFT_P2P_DATA_ROOT=$PWD; ${add}; wait; $R context list --json`
  assert.is(JSON.parse(await output(script, { cwd: temporaryDirectory() })).length, 1 + 6)
})

lost('a directory on stdin is not an empty value', async () => {
  assert.is((await shell('$R put large - < .', place())).code, 1)
  assert.is(await get(await node.url(), 'large'), LARGE)
})

lost(
  'a node runs on after a logout under nohup, and stops with its terminal without it',
  async () => {
    const at = { cwd: temporaryDirectory(), onTerminal: true }
    const join = `$R join ${TOPIC} ${ALONE.join(' ')} --listen 127.0.0.1:0 --log json --data`
    const terminal = startShell(`nohup ${join} kept & ${join} ended 2> ended.log & wait`, at)
    const endpointOf = (name: string) => `${at.cwd}/${name}/endpoint.json`
    await eventually('two nodes', () => ['kept', 'ended'].map(endpointOf).every(fs.existsSync))
    const [kept, ended] = ['kept', 'ended'].map((name) =>
      JSON.parse(fs.readFileSync(endpointOf(name), 'utf8')),
    )
    // The terminal goes away, and a login shell passes the signal on to its jobs.
    await terminal.kill()
    process.kill(kept.pid, 'SIGHUP')
    try {
      await eventually(`the end of ${ended.pid}`, () => !fs.existsSync(endpointOf('ended')))
      await output('$R put a b --data kept', { cwd: at.cwd })
      assert.not.match(fs.readFileSync(`${at.cwd}/nohup.out`, 'utf8'), 'SIGHUP')
    } finally {
      await shell('$R stop --data kept', { cwd: at.cwd })
    }
  },
)

lost(
  'revisions and lease ids rise with every restore of one backup, and with recover',
  async () => {
    const { cwd } = place()
    let issued = [0, 0]
    async function use(name: string): Promise<void> {
      const at = { cwd, data: `${cwd}/${name}` }
      const restored = new NodeProcess({ data: at.data, args: ALONE })
      const { text } = await putUntilAcknowledged(await restored.ready(), 'token', name)
      const numbers = [
        JSON.parse(text).revision,
        JSON.parse(await output('$R lease grant 1h --json', at)).lease,
      ]
      assert.ok(
        numbers.every((number, at) => number > (issued[at] ?? 0)),
        `${numbers} after ${issued}`,
      )
      issued = numbers
      await restored.kill()
    }
    const restore = (name: string, flags = '') =>
      output(`$R snapshot restore ${backup} --data ${name} --json ${flags}`, { cwd })
    const { clusterId } = JSON.parse(await restore('first'))
    await use('first')
    await restore('second')
    await use('second')
    await output(`$R recover --data first --confirm ${clusterId.slice(0, 8)}`, { cwd })
    await use('first')
    issued = [5e15, 5e15]
    const ahead = JSON.parse(await restore('third', '--revision-above 5000000000000000'))
    await use('third')
    const behind = await shell(`$R recover --data third --confirm ${ahead.clusterId.slice(0, 8)}`, {
      cwd,
    })
    assert.match(behind.stderr, "warning: this machine's clock")
    await use('third')
  },
)

if (process.geteuid?.() !== 0) console.log('SKIP another user: not permitted here')
const asRoot = process.geteuid?.() === 0 ? lost : lost.skip

asRoot("what root writes into a service's directory belongs to the service", async () => {
  const { cwd } = place()
  fs.chownSync(cwd, SERVICE, SERVICE)
  async function leavesOwner(script: string): Promise<string> {
    const printed = await output(script, { cwd })
    assert.is(await output(`find . ! -uid ${SERVICE} -o ! -gid ${SERVICE}`, { cwd }), '', script)
    return printed
  }
  const { clusterId } = JSON.parse(
    await leavesOwner(`$R snapshot restore ${backup} --data a/b --json`),
  )
  await leavesOwner(`$R recover --data a/b --confirm ${clusterId.slice(0, 8)}`)
  const ofRoot = new NodeProcess({
    data: `${cwd}/a/b`,
    args: ALONE,
    env: { RAFT_P2P_DATA_ROOT: cwd },
  })
  await ofRoot.ready()
  await ofRoot.kill()
  await leavesOwner('test -S a/b/lock/*.sock')
  await leavesOwner('$R rejoin --data a/b && $R key --data a/c')
})

asRoot("a node that may not write to root's directory names the owner", async () => {
  const at = { cwd: temporaryDirectory() }
  const reading = '--inh-caps=-all,+dac_read_search --ambient-caps=-all,+dac_read_search'
  const as = `setpriv --reuid=${SERVICE} --regid=${SERVICE} --clear-groups ${reading}`
  const { code, stderr } = await shell(`${as} $R join ${TOPIC} ${ALONE.join(' ')} --data .`, at)
  assert.is(code, 1)
  assert.match(stderr, `${at.cwd} belongs to user 0, and this process runs as user ${SERVICE}`)
})

lost.run()
