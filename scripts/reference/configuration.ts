/**
 * docs/reference/configuration.md: the options of a node, the cluster settings and the environment.
 */
import * as ts from 'typescript/ast'
import {
  envNameOf,
  flagOf,
  JOIN_FLAGS,
  PROGRAM_SPECS,
  REPLICATED_SETTINGS,
  SPECS,
} from '../../options/config.ts'
import { code, fenced, mismatches, type Page, table } from './markdown.ts'
import type { Source } from './source.ts'

/**
 * The variables that are no flag of `join`. Null: it is not for users, or another row describes it.
 */
const VARIABLES: Readonly<Record<string, string | null>> = {
  RAFT_P2P_TOPIC: 'The topic, for `join`, commands and the client library.',
  RAFT_P2P_CONFIG: 'The same as `--config`, for `join` and other commands.',
  RAFT_P2P_CONNECT: 'The same as `--connect`, for commands and the client library.',
  RAFT_P2P_TOKEN: 'The same as `--token`, for commands and the client library.',
  RAFT_P2P_TLS_CA: 'The same as `--tls-ca`, for commands and the client library.',
  RAFT_P2P_CONTEXT: 'The same as `--context`, for commands and the client library.',
  AWS_ACCESS_KEY_ID: 'For `backup` to S3: the access key.',
  AWS_SECRET_ACCESS_KEY: 'For `backup` to S3: the secret key.',
  AWS_SESSION_TOKEN: 'For `backup` to S3: the session token, if the credentials are temporary.',
  AWS_REGION: 'For `backup` to S3: the region. Default: `$AWS_DEFAULT_REGION` or `us-east-1`.',
  AWS_DEFAULT_REGION: null,
  TEST_FIRST_POINT_MS: null,
  AWS_ENDPOINT_URL:
    'For `backup` to `s3://BUCKET`: the endpoint. `AWS_ENDPOINT_URL_S3` overrides it.',
  AWS_ENDPOINT_URL_S3: null,
  RAFT_P2P_DATA_ROOT:
    'The directory in which raft-p2p makes its folder `raft-p2p`, for default data directories and saved contexts. Default: `$XDG_DATA_HOME` or `~/.local/share`; on macOS `~/Library/Application Support`.',
  XDG_DATA_HOME: 'See `RAFT_P2P_DATA_ROOT`. A relative path is ignored.',
  XDG_CACHE_HOME:
    'Where commands keep their caches: [the hashes of local files](folders.md#the-cache-of-hashes) for `files put` and `files get`, and what they have learned about the DHT. Default: `~/.cache`; on macOS `~/Library/Caches`.',
  HOME: 'See `RAFT_P2P_DATA_ROOT`.',
  PATH: 'Apps inherit it from the node. The only other variables that they inherit are those for [certificate authorities](apps.md#certificate-authorities).',
  SSL_CERT_DIR: null,
  NODE_OPTIONS: 'Apps inherit `--use-openssl-ca` and `--use-system-ca` from it.',
  NO_PROXY:
    'A node requests certificates through `$HTTPS_PROXY`, if that is set. It bypasses that proxy for the host names, addresses and ranges that `NO_PROXY` lists.',
  NO_COLOR: 'Any value turns colours off.',
  TERM: '`dumb` turns progress bars off.',
  UV_THREADPOOL_SIZE:
    "The size of Node's thread pool. `raft-p2p` sets it to 32 unless you have set it. With a module loader, such as `--import` or Yarn's Plug'n'Play, that comes too late, so set it yourself.",
  RAFT_P2P_LOCK_TOKEN: 'Set by `lock` for the command that it runs: the fencing token.',
  RAFT_P2P_ELECT_TOKEN: 'Set by `elect` for the command that it runs: the fencing token.',
  RAFT_P2P_DEMO_FOLDER: null,
  NODE_EXTRA_CA_CERTS:
    'A file of additional CAs that the node trusts. `service install` copies the variable into the systemd unit.',
  SYSTEMD_EXEC_PID: null,
  RAFT_P2P_COMPOSE_SERVICE:
    'The name of the Compose service that the node runs in. Messages then suggest [commands that you can run outside the container](../guide/docker.md#settings-and-upkeep).',
  SUDO_USER: 'The default of `service install --run-as`.',
  XDG_CONFIG_HOME:
    "Where `service install` writes the systemd unit and the topic file of a user's service. Default: `~/.config`.",
  RAFT_P2P_HANDOVER: null,
  RAFT_P2P_IN_SHELL: null,
  RAFT_P2P_ORPHANED_JOB: null,
  RAFT_P2P_RUN_IN_NAMESPACE: null,
  RAFT_P2P_RUN_REPORT: null,
  RAFT_P2P_RUN_VARIABLES: null,
}

/** `env.NAME`, and `'RAFT_P2P_NAME'` as a whole string. */
function variablesIn({ nodes }: Source): string[] {
  const read = nodes
    .filter(ts.isPropertyAccessExpression)
    .filter(
      ({ name, expression }) => /^[A-Z]/.test(name.text) && /\benv$/.test(expression.getText()),
    )
    .map(({ name }) => name.text)
  const named = nodes.filter(ts.isStringLiteral).map(({ text }) => text)
  return [...read, ...named.filter((text) => /^RAFT_P2P_\w+$/.test(text))]
}

function meaningRows(): string[][] {
  return SPECS.map(([, { flag, takes, help, wanted, default: usual }]) => [
    code(takes === null ? `--${flag}` : `--${flag} ${takes}`),
    help,
    usual ?? '',
    / from \d.*/.exec(wanted)?.[0].replace(' from ', '') ?? '',
  ])
}

function nameRows(): string[][] {
  return SPECS.map(([name, { flag }]) => {
    const inProgram = flag.startsWith('no-') ? `${name}: false` : name
    const names = [`--${flag}`, envNameOf(flag), flag].map(code)
    return [...names, PROGRAM_SPECS.has(name) ? code(inProgram) : 'none']
  })
}

export function configurationPage(source: Source): Page {
  const ofFlags = JOIN_FLAGS.map(({ flag }) => envNameOf(flag))
  const others = variablesIn(source).filter((name) => !ofFlags.includes(name))
  return {
    title: 'Configuration reference',
    blocks: [
      '## Node options',
      'You can give each option as a flag of `raft-p2p join`, as an environment variable, or in the JSON file of `--config FILE`. A flag overrides a variable, and a variable overrides the file. ' +
        'An empty variable counts as unset. `--print-config` prints the resulting options and exits. You can use its output as a config file. The output shows `topic` masked, and lists default values under the key `defaults`. When it is read as a config file, that `topic` is ignored, and so is any option whose value equals its entry under `defaults`.',
      'A duration `D` is `250ms`, `2s`, `10m`, `1h30m` or `7d`; a bare number is milliseconds. `BYTES` is `1048576`, `512KiB`, `64MiB` or `1GiB`; ' +
        '`64M` and `64Mi` are `64MiB`, and `64MB` is 64,000,000.',
      '`EVERY:FOR` is a [retention](../operating/backups.md#retention): `1d:14d` keeps one backup or restore point a day, for 14 days. A *phrase* is a topic that a person has made up, unlike one that `raft-p2p topic` generates. A *function* is a deployed [app](../guide/workers.md). An *object* is a file in a bucket. A [named user](../guide/users.md) has a token of its own, and its *grants* say which keys and buckets it may use. A [zone](../operating/storage.md#zones) is a group of members that may fail together, such as those in one home. To [scrub](../operating/storage.md#repair-and-scrubbing) is to check the stored copies of files for damage.',
      table(['flag', 'meaning', 'default', 'range'], meaningRows()),
      '## Variables, config keys and createNode names',
      'A flag that takes no value is `true` or `false` in a variable or a file. A list is separated by commas, or is an array in a file or a program. ' +
        'An option of `createNode` overrides the environment. Such an option takes the same text as the flag, or a number in milliseconds or bytes.',
      table(['flag', 'environment variable', 'config key', '`createNode` option'], nameRows()),
      'The topic cannot be in the config file. Give it as the argument of `join`, in `RAFT_P2P_TOPIC` or in a topic file. ' +
        '`createNode` takes it as `topic`, and takes a state machine in its [second argument](library.md#nodehooks).',
      '## Cluster settings',
      'These options belong to the whole cluster, and their flags count only when it forms. After that, every node uses the stored value, ' +
        'and a node whose flag differs logs `config.overruled`. Read and change them while the cluster runs:',
      fenced('text', 'raft-p2p config\nraft-p2p config set max-voters=7 replace-after=30m'),
      table(
        ['setting', 'name in `getConfig` and `setConfig`', 'default', 'meaning'],
        REPLICATED_SETTINGS.map((name) => {
          const spec = JOIN_FLAGS.find(({ flag }) => flag === flagOf(name))
          return [code(flagOf(name)), code(name), spec?.default ?? '', spec?.help ?? '']
        }),
      ),
      '## Other environment variables',
      table(
        ['variable', 'meaning'],
        Object.entries(VARIABLES).flatMap(([name, what]) => (what ? [[code(name), what]] : [])),
      ),
      '## What other commands read',
      'Other commands read some of these options too, from the environment or from `--config FILE`. A misspelt variable gets a warning.',
      table(
        ['option', 'read by'],
        [
          [
            '`data`, `topic-file`',
            'every command that acts on a cluster or a node. They override the current [context](commands.md#context), but not a flag that names a cluster',
          ],
          [
            '`default-topic-file`',
            'the same commands, if the file exists and no context is in use. Only `join` creates it',
          ],
          [
            '`dht`, `bootstrap`, `no-lan`, `peer`',
            'commands that search for a cluster by its topic',
          ],
          ['`machine`, `machine-exec`, `machine-timeout`', '`recover`, `snapshot restore`'],
          ['`name`', '`snapshot restore`'],
          ['`RAFT_P2P_LOG_LEVEL`', 'every command: `debug` shows the stack trace of a failure'],
        ],
      ),
      'If you give only `--connect`, the command authenticates with the topic from the environment, provided that those nodes have that topic. If you give both a topic and a data directory, they must belong together. ' +
        'While `RAFT_P2P_DHT` is `private` or `off`, no flag enables the public DHT.',
    ],
    problems: mismatches(others, VARIABLES, 'VARIABLES of scripts/reference/configuration.ts'),
  }
}
