/** The command that manages named users. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, YES } from '../flags.ts'

export const USER: CommandSpec = {
  usage: 'user [action] [name]',
  help: 'named users, each with its own token and its own keys and buckets',
  forms: {
    'user list': 'list the users with their grants',
    'user show <name>': 'show one user',
    'user add <name>': 'add a user with the grants of the flags, and print its token',
    'user grant <name>': 'give it the grants of the flags',
    'user revoke <name>': 'take the grants of the flags away; without flags, lock the user out',
    'user token <name>': 'print a new token; the old one ends, and a revoked user is readmitted',
    'user remove <name>': 'remove the user; its keys stay',
  },
  flags: {
    'read PREFIX': 'read the keys that begin with this',
    'write PREFIX': 'read and write them, and use the locks and jobs whose names begin with it',
    'read-range FROM..TO': 'read the keys from FROM up to, but without, TO',
    'write-range FROM..TO': 'read and write them',
    'read-bucket BUCKET': 'read and list the objects of this bucket',
    'write-bucket BUCKET': 'read and write them; create, configure and remove the bucket',
    ...YES,
    ...CLIENT,
  },
  notes: [
    'Each grant flag may be repeated. FROM or TO may be left out, so .. means all keys.',
    "BUCKET is a name, NAME/PREFIX for a part of a bucket, 'logs-*' for all names that begin so, or '*'.",
    'Example: raft-p2p user add billing --write billing/ --read config/',
  ],
  load: async () => (await import('./user.ts')).user,
}
