/**
 * PostgreSQL's `pgbench` and a push to Gitea, on a volume with two replicas and on a local disk,
 * and `pgbench` with PostgreSQL's own synchronous replication to one of two standbys. The three
 * machines are first on a LAN, and then in homes that are 30 ms apart.
 *
 * `npx tsx bench/volume-servers.ts` after `npm run build`. It needs root, nftables, Python 3,
 * /dev/fuse, Debian's PostgreSQL, and Gitea on the PATH. Nothing leaves this machine.
 */
import { execFileSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import { dirname } from 'node:path'
import {
  buildTown,
  FAST,
  HOME_LINE,
  HOMES,
  moveIn,
  removeTowns,
} from '../test/process/homes/three-homes.ts'
import { machineAt, primaryOf } from '../test/process/volumes/lab.ts'
import { temporaryDirectory } from '../test/support/process/harness.ts'
import type { NatHost } from '../test/support/process/nat-lab.ts'
import { withRange } from './figures.ts'

/** Runs a shell line in a folder of the first machine, and returns what it prints. */
type Shell = (line: string) => Promise<string>

const ROUNDS = 3
const LINE_MS_MAX = 300_000
const BIN = `${execFileSync('pg_config', ['--bindir'])}`.trim()
const AS = 'setpriv --reuid postgres --regid postgres --clear-groups'
const PORTS = { volume: 5001, disk: 5002, replicated: 5003 }

process.env.RAFT_P2P_DHT = 'private'

function folderOn(host: NatHost): Shell {
  const folder = temporaryDirectory()
  return async (line) => {
    const running = host.run(['sh', '-c', `cd ${folder} && (${line}) 2>&1`])
    await running.ended(LINE_MS_MAX)
    return running.stdout
  }
}

async function expect(shell: Shell, line: string, wanted = /^done$/m): Promise<string> {
  const output = await shell(`${line} && echo done`)
  const found = wanted.exec(output)
  if (found === null) throw new Error(`${line}\n${output}`)
  return `${found[1]}`
}

const pgCtl = (port: number): string =>
  `${AS} ${BIN}/pg_ctl -w -D pg -l pg/log -o '-p ${port} -k "" -h 0.0.0.0' start >/dev/null`
const pgbench = (port: number): string =>
  `PGDATABASE=postgres ${BIN}/pgbench -h 127.0.0.1 -p ${port} -U postgres`
const OWN_FOLDER = 'chmod 755 . && install -d -m 700 -o postgres pg gitea'

async function startPostgres(shell: Shell, port: number): Promise<void> {
  const trust = 'echo host replication all all trust >> pg/pg_hba.conf'
  await expect(shell, `${OWN_FOLDER} && ${AS} ${BIN}/initdb -A trust pg && ${trust}`)
  await expect(shell, `${pgCtl(port)} && ${pgbench(port)} -i -s 4`)
}

async function startGitea(shell: Shell, port: number): Promise<void> {
  const gitea = `${AS} env HOME=$PWD/gitea GITEA_WORK_DIR=$PWD/gitea gitea -c $PWD/gitea/app.ini`
  const settings = `RUN_USER=postgres [database] DB_TYPE=sqlite3 [security] INSTALL_LOCK=true PASSWORD_HASH_ALGO=pbkdf2_v1
    [server] DISABLE_SSH=true HTTP_PORT=${port} [cron.update_checker] ENABLED=false [repository] ENABLE_PUSH_CREATE_USER=true`
  const lines = settings.split(/\s+/).map((one) => `'${one}'`)
  const user = 'admin user create --admin --username ann --password long-password --email a@b.test'
  await expect(
    shell,
    `printf '%s\\n' ${lines.join(' ')} | ${AS} tee gitea/app.ini && ${gitea} migrate`,
  )
  await expect(shell, `${gitea} ${user} && (${gitea} web --pid $PWD/gitea/pid >/dev/null 2>&1 &)`)
  await expect(
    shell,
    `curl -so /dev/null --retry 30 --retry-connrefused --retry-delay 1 127.0.0.1:${port}`,
  )
}

/** Returns the milliseconds of a push of one commit with 20 new files of 10 kB. */
async function pushMs(shell: Shell, port: number): Promise<number> {
  const files = 'for at in $(seq 20); do head -c 10000 /dev/urandom > $at; done'
  const commit = `git init -q . && ${files} && git add . && git -c user.name=a -c user.email=a@b.test commit -qm next`
  await expect(shell, commit)
  const startMs = performance.now()
  await expect(
    shell,
    `git push -q http://ann:long-password@127.0.0.1:${port}/ann/notes HEAD:refs/heads/main`,
  )
  return performance.now() - startMs
}

async function compare(
  name: string,
  sides: readonly (keyof typeof PORTS)[],
  measure: (port: number) => Promise<number>,
): Promise<void> {
  const figures = sides.map((): number[] => [])
  for (let round = 0; round < ROUNDS; round++)
    for (const [at, side] of sides.entries()) figures[at]?.push(await measure(PORTS[side]))
  console.log(
    name,
    sides.map((side, at) => `${side} ${withRange(figures[at] ?? [], 0)}`).join(', '),
  )
}

const town = await buildTown()
const [first, ...others] = town.hosts as [NatHost, ...NatHost[]]
const shells = { disk: folderOn(first), replicated: folderOn(first), client: folderOn(first) }
const standbys = others.map(folderOn)
try {
  await town.lines.set(HOMES, { ...FAST, rttMs: 0 })
  const homes = await moveIn(town)
  const machines = await Promise.all(homes.map(({ host, node }) => machineAt(host, node)))
  for (const one of machines) {
    chmodSync(dirname(one.folder), 0o755)
    await one.join()
  }
  const primary = await primaryOf(machines)
  const volume: Shell = (line) => primary.sh(line, LINE_MS_MAX)
  await startPostgres(shells.replicated, PORTS.replicated)
  for (const standby of standbys) {
    const copy = `${AS} ${BIN}/pg_basebackup -c fast -R -D pg -h ${first.address} -p ${PORTS.replicated}`
    await expect(standby, `${OWN_FOLDER} && ${copy} && ${pgCtl(PORTS.replicated)}`)
  }
  const setting = `echo "synchronous_standby_names = 'ANY 1 (*)'" >> pg/postgresql.conf`
  await expect(shells.replicated, `${setting} && ${AS} ${BIN}/pg_ctl -D pg reload`)
  for (const [shell, port] of [
    [volume, PORTS.volume],
    [shells.disk, PORTS.disk],
  ] as const) {
    await startPostgres(shell, port)
    await startGitea(shell, port + 1000)
    await pushMs(shells.client, port + 1000)
  }
  for (const place of ['LAN', 'homes']) {
    if (place === 'homes') await town.lines.set(HOMES, HOME_LINE)
    for (const clients of [1, 4])
      await compare(
        `${place}, ${clients} clients, transactions/s:`,
        ['volume', 'disk', 'replicated'],
        (port) =>
          expect(shells.client, `${pgbench(port)} -n -c ${clients} -T 3`, /^tps = ([\d.]+)/m).then(
            Number,
          ),
      )
    await compare(`${place}, a push, ms:`, ['volume', 'disk'], (port) =>
      pushMs(shells.client, port + 1000),
    )
  }
} finally {
  // These servers have left the process tree of their shells.
  for (const shell of [shells.disk, shells.replicated, ...standbys])
    await shell(`${AS} ${BIN}/pg_ctl -D pg -m immediate stop; kill $(cat gitea/pid)`)
  await removeTowns()
}
process.exit()
