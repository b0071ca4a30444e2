/** The commands for locks and elections. */
import { type CommandSpec, clientCommand } from '../declaration.ts'
import { CLIENT, type Flags } from '../flags.ts'
import { wholeNumber } from '../output/words.ts'
import { textsOf } from '../shell/arguments.ts'
import type { BreakArguments } from './queues.ts'

const HOLDING: Flags = {
  'ttl D': 'others wait this long after the holder has vanished (default: 10s)',
  'wait D': 'give up after waiting this long',
}

export const LOCK_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'lock <name> [command...]',
    help: 'run a command while no other process holds the lock, and end the command if the lock is lost',
    forms: {
      'lock <name> -- <command> <args...>': 'the command finds its token in RAFT_P2P_LOCK_TOKEN',
      'lock <name>': 'print the token, and hold the lock until this process ends',
    },
    notes: ['To hold a lock that is named list or break, write -- after the name.'],
    warnings: { ls: 'this holds a lock named ls. The locks are listed by `lock list`' },
    flags: { ...HOLDING, ...CLIENT },
    operations: ['claim'],
    load: async () => (await import('./lock.ts')).lock,
    actions: [
      clientCommand<string | undefined>({
        usage: 'lock list [name]',
        help: 'show who holds and who waits, for locks and elections',
        operations: ['queues'],
        role: 'read',
        read: ({ args }) => args[0],
        shell: {
          usage: 'LOCK LIST [name]',
          read: (line) => textsOf(line.words(), { min: 0, max: 1 })[0],
        },
        run: async (...given) => (await import('./queues.ts')).list(...given),
      }),
      clientCommand<BreakArguments>({
        usage: 'lock break <name> [token]',
        help: 'take a lock or a leadership from its holder',
        role: 'write',
        read: ({ args }) => claimOf(args),
        shell: {
          usage: 'LOCK BREAK name [token]',
          read: (line) => claimOf(textsOf(line.words(), { min: 1, max: 2 })),
        },
        run: async (...given) => (await import('./queues.ts')).breakLock(...given),
        plan: async (client, given) => (await import('./queues.ts')).planBreak(client, given),
      }),
    ],
  },
  {
    usage: 'elect <name> [value] [command...]',
    help: 'show the leader of an election, or have this process elected',
    forms: {
      'elect <name>': 'print the value of the leader; exit code 3: there is none',
      'elect <name> --watch': 'print it now and after each change',
      'elect <name> <value>': 'wait to be elected, and lead until this process ends',
      'elect <name> <value> -- <command> <args...>':
        'run a command while leading; it finds its token in RAFT_P2P_ELECT_TOKEN',
    },
    flags: { watch: 'print each change of the leader', ...HOLDING, ...CLIENT },
    load: async () => (await import('./lock.ts')).elect,
    shell: {
      usage: 'ELECT name [value...] | ELECT --watch name',
      help: 'show the leader of an election, or lead it until Ctrl-C',
      load: async () => (await import('./shell-line.ts')).elect,
    },
  },
]

function claimOf([name = '', token]: readonly string[]): BreakArguments {
  return { name, token: token === undefined ? null : wholeNumber(token, 'the token') }
}
