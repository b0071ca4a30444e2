/**
 * Five projects in the form that their makers publish. The images have the real programs, and entry
 * points that do what the official ones do.
 */
import { execFileSync } from 'node:child_process'
import { chmodSync, globSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { type ProjectFiles, writeFiles } from '../../support/project-files.ts'
import { type Lab, type Machine, pathOf, rootWith } from './lab.ts'
import { inNotes, notesImage } from './notes.ts'

export interface UsualProject {
  readonly files: ProjectFiles
  /** The words of a command that is run once after the deploy. */
  readonly setUp?: readonly string[]
  /** Resolves when the project has acknowledged the number. */
  write(at: Machine, number: number): Promise<void>
  read(at: Machine): Promise<string>
  /** The program's own check of its data. */
  check(at: Machine): Promise<void>
}

export const POSTGRES = globSync('/usr/lib/postgresql/*/bin').sort().at(-1) ?? '/missing'
const real = (name: string) => realpathSync(pathOf(name))

const AS_APP = 'env HOME=/tmp USER=app /usr/bin/setpriv --reuid=999 --regid=999 --clear-groups'
const ENTRY_POINTS = {
  postgres: `
[ "$(id -u)" = 0 ] && { chown -R app:app "$PGDATA"; chmod 700 "$PGDATA"; exec $AS_APP /entry; }
PATH=${POSTGRES}:/bin
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb -U postgres --pwfile /tmp/password --data-checksums --locale C
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  postgres --single -j postgres </docker-entrypoint-initdb.d/schema.sql
fi
exec postgres -h '*' -k /tmp`,
  mariadb: `
chown -R app:app /var/lib/mysql
flags='--no-defaults --user=app --datadir=/var/lib/mysql --innodb-log-file-size=8M'
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db $flags --basedir=/usr --skip-test-db --force
  echo "FLUSH PRIVILEGES;
    CREATE DATABASE app;
    CREATE TABLE app.notes (n INT);
    GRANT ALL ON app.* TO app@'%' IDENTIFIED BY '$MARIADB_PASSWORD';" | mariadbd $flags --bootstrap
fi
exec mariadbd $flags --socket=/tmp/mysql.sock --skip-name-resolve`,
  gitea: `
if [ ! -f /data/conf/app.ini ]; then
  mkdir -p /data/conf
  printf '%s\\n' 'RUN_USER=app' '[database]' 'DB_TYPE=sqlite3' 'PATH=/data/gitea.db' '[security]' 'INSTALL_LOCK=true' \\
    'PASSWORD_HASH_ALGO=pbkdf2_v1' '[server]' 'DISABLE_SSH=true' '[cron]' 'ENABLED=false' '[log]' 'LEVEL=Warn' >/data/conf/app.ini
fi
chown -R app:app /data
exec $AS_APP gitea web`,
  valkey: `
chown -R app:app /data && cd /data
exec $AS_APP "$@"`,
}

async function imageOf(
  lab: Lab,
  name: keyof typeof ENTRY_POINTS,
  programs: string[],
  folders: string[],
  changes: string[],
): Promise<string> {
  const root = writeFiles(rootWith(real('setpriv'), ...programs), {
    entry: `#!/bin/sh -e\nAS_APP='${AS_APP}'${ENTRY_POINTS[name]}\n`,
  })
  if (folders.length > 0) execFileSync('cp', ['-a', '--parents', ...folders, root], { cwd: '/' })
  chmodSync(join(root, 'entry'), 0o755)
  return lab.push(`${name}:latest`, root, ['ENTRYPOINT ["/entry"]', 'ENV PATH=/bin', ...changes])
}

/** An app whose requests run these lines of the shell. */
function shellApp(
  port: number,
  lines: { write: string; read: string; check: string },
): Omit<UsualProject, 'files'> {
  const succeeds = async (at: Machine, line: string) =>
    assert.match(await inNotes(at, port, `${line} && echo succeeded`), /succeeded$/)
  return {
    write: (at, number) => succeeds(at, lines.write.replace('NUMBER', `${number}`)),
    read: (at) => inNotes(at, port, lines.read),
    check: (at) => succeeds(at, lines.check),
  }
}

async function gitea(at: Machine, path: string, body?: object): Promise<Response> {
  const answer = await fetch(`${await at.host.door(3000)}/api/v1${path}`, {
    headers: {
      authorization: `Basic ${btoa('ann:long-password')}`,
      'content-type': 'application/json',
      connection: 'close',
    },
    signal: AbortSignal.timeout(90_000),
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  return answer
}

export async function usualProjects(lab: Lab): Promise<Record<string, UsualProject>> {
  const app = await notesImage(lab, `${POSTGRES}/psql`, real('mariadb'), real('valkey-cli'))
  const ofPostgres = ['postgres', 'initdb', 'pg_isready'].map((name) => `${POSTGRES}/${name}`)
  const postgres = await imageOf(
    lab,
    'postgres',
    ofPostgres,
    [`${POSTGRES}/../lib`.replace('/bin/..', ''), '/usr/share/postgresql', '/usr/share/zoneinfo'],
    ['ENV PGDATA=/var/lib/postgresql/data', 'VOLUME /var/lib/postgresql/data', 'STOPSIGNAL SIGINT'],
  )
  const ofMaria = ['mariadbd', 'mariadb-install-db', 'my_print_defaults', 'mariadb-admin'].map(real)
  const mariadb = await imageOf(lab, 'mariadb', ofMaria, globSync('/usr/share/{mysql,mariadb}'), [
    'VOLUME /var/lib/mysql',
  ])
  const forge = await imageOf(
    lab,
    'gitea',
    [
      ...['gitea', 'git', 'bash', 'env'].map(real),
      pathOf('git-upload-pack'),
      pathOf('git-receive-pack'),
    ],
    ['/usr/share/git-core'],
    ['VOLUME /data', 'ENV GITEA_WORK_DIR=/data GITEA_CUSTOM=/data'],
  )
  const valkey = await imageOf(
    lab,
    'valkey',
    ['valkey-server', 'valkey-cli'].map(real),
    [],
    ['VOLUME /data'],
  )
  const psql = 'psql "$DATABASE_URL" -Atc'
  const maria = 'mariadb -h db -u app -p"$DB_PASSWORD" -N app -e'
  return {
    postgres: {
      files: {
        '.env': 'DB_PASSWORD=secret\nDB_DATA_LOCATION=./postgres\n',
        'schema.sql':
          'CREATE TABLE notes (n int); CREATE INDEX by_n ON notes (n); CREATE EXTENSION amcheck;',
        'compose.yaml': `
services:
  app:
    image: ${app}
    restart: always
    ports: ["8001:80"]
    environment:
      DATABASE_URL: postgres://postgres:\${DB_PASSWORD}@database/postgres
    depends_on: { database: { condition: service_healthy } }
  database:
    container_name: app_postgres
    image: ${postgres}
    restart: always
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: \${DB_PASSWORD}
    volumes:
      - \${DB_DATA_LOCATION}:/var/lib/postgresql/data
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
    healthcheck: { test: [CMD-SHELL, pg_isready -h 127.0.0.1], interval: 5s, retries: 5 }`,
      },
      ...shellApp(8001, {
        write: `${psql} 'INSERT INTO notes VALUES (NUMBER)'`,
        read: `${psql} 'SELECT n FROM notes'`,
        check: `${psql} "SELECT bt_index_check('by_n', true)"`,
      }),
    },
    mariadb: {
      files: {
        'docker-compose.yml': `
services:
  app:
    image: ${app}
    restart: unless-stopped
    ports: ["8002:80"]
    environment: [DB_PASSWORD=secret]
    depends_on: [db]
  db:
    image: ${mariadb}
    restart: unless-stopped
    environment: [MARIADB_PASSWORD=secret]
    volumes: ["db:/var/lib/mysql"]
    healthcheck: { test: [CMD, mariadb-admin, --socket=/tmp/mysql.sock, ping], interval: 5s }
volumes:
  db:`,
      },
      ...shellApp(8002, {
        write: `${maria} 'INSERT INTO notes VALUES (NUMBER)'`,
        read: `${maria} 'SELECT n FROM notes'`,
        check: `${maria} 'CHECK TABLE notes EXTENDED' | grep 'status.OK'`,
      }),
    },
    gitea: {
      files: {
        'docker-compose.yml': `
networks:
  gitea:
    external: false
services:
  server:
    image: ${forge}
    container_name: gitea
    restart: always
    networks: [gitea]
    volumes: ["./gitea:/data", "/etc/localtime:/etc/localtime:ro"]
    ports: ["3000:3000", "222:22"]`,
      },
      setUp:
        'exec gitea --user app -- gitea admin user create --admin --username ann --password long-password --email ann@example.org --must-change-password=false'.split(
          ' ',
        ),
      async write(at, number) {
        if ((await gitea(at, '/repos/ann/notes')).status === 404)
          await gitea(at, '/user/repos', { name: 'notes', auto_init: true })
        const answer = await gitea(at, `/repos/ann/notes/contents/${number}`, {
          content: btoa('note'),
        })
        assert.is(answer.status, 201, await answer.text())
      },
      async read(at) {
        const { tree } = (await (await gitea(at, '/repos/ann/notes/git/trees/main')).json()) as {
          tree: { path: string }[]
        }
        return tree.map(({ path }) => path).join('\n')
      },
      async check() {
        await lab.raft([
          'exec',
          'gitea',
          '--user',
          'app',
          '--',
          'sh',
          '-ec',
          'git -C /data/data/gitea-repositories/ann/notes.git fsck --full; gitea doctor check --run check-db-consistency',
        ])
      },
    },
    queue: {
      files: {
        'compose.yaml': `
x-app: &app
  image: ${app}
  restart: always
  volumes: ["results:/data"]
  depends_on: [valkey]
services:
  web:
    <<: *app
    ports: ["8004:80"]
  worker:
    <<: *app
    stop_grace_period: 1s
    command: [sh, -c, 'while sleep 1; do for job in $$(valkey-cli -h valkey lrange jobs 0 -1 | grep -x "[0-9]*"); do echo $$job >>/data/done && valkey-cli -h valkey lrem jobs 1 $$job; done; done']
  valkey:
    image: ${valkey}
    restart: always
    command: valkey-server --appendonly yes --protected-mode no
volumes:
  results:`,
      },
      ...shellApp(8004, {
        write: `valkey-cli -h valkey rpush jobs NUMBER | grep -x '[0-9][0-9]*'`,
        read: 'valkey-cli -h valkey lrange jobs 0 -1; cat /data/done',
        check: 'valkey-cli -h valkey info persistence | grep aof_last_write_status:ok',
      }),
    },
    built: {
      files: { Dockerfile: `FROM ${app}\nRUN echo built >/built\nEXPOSE 80\n` },
      ...shellApp(80, {
        write: 'echo NUMBER >>/state/notes',
        read: 'cat /state/notes',
        check: 'grep built /built',
      }),
    },
  }
}
