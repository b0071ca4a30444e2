/** The commands for the D1 databases of functions. */
import type { CommandGroup } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE } from '../flags.ts'

const DATABASE = '<database> is the database_name or the binding of a deployed function.'
const WAIT = {
  'timeout D': 'give up if no node begins a request within this time (default: 10s)',
  remote: "as in wrangler; the database is always the cluster's",
}
const WHOSE = {
  'function NAME': 'the function, if several have such a database (default: that of this folder)',
}

export const D1: CommandGroup = {
  usage: 'd1',
  help: 'migrate, query, export and vacuum the D1 databases of functions',
  actions: [
    {
      usage: 'd1 migrate [dir]',
      help: "apply a deployed project's new migrations, each exactly once",
      notes: [
        'Each .sql file in migrations_dir, or each file of migrations_pattern, is one transaction. They run in the order of their numbers.',
      ],
      flags: {
        'database NAME': 'only this database (default: all that have a folder of migrations)',
        'function NAME': 'the name under which the project is deployed (default: its own)',
        'env NAME': 'use this environment of the wrangler file',
        'dry-run': 'only list the migrations that are not applied',
        'without-point': 'take no restore point first, as on full disks',
        ...CLIENT,
        ...WAIT,
      },
      load: async () => (await import('./migrate.ts')).migrate,
    },
    {
      usage: 'd1 execute <database> [sql]',
      help: 'run SQL in one transaction, and print the rows of its last statement',
      notes: [DATABASE],
      flags: {
        'command SQL': 'the SQL, as wrangler takes it',
        'file FILE': 'read the SQL from this file; - is stdin',
        'dry-run': 'run the SQL, print what it changes, and roll it back',
        ...WHOSE,
        ...CLIENT,
        ...WAIT,
      },
      load: async () => (await import('./sql.ts')).execute,
    },
    {
      usage: 'd1 export <database> <file>',
      help: 'write a database as SQL or as a SQLite file; - is stdout',
      notes: [DATABASE],
      flags: {
        sqlite: 'write a SQLite file, which can also hold full-text tables',
        ...WHOSE,
        ...CLIENT,
        remote: WAIT.remote,
      },
      load: async () => (await import('./export.ts')).exportDatabase,
    },
    {
      usage: 'd1 vacuum <database>',
      help: 'free the space of deleted rows, and erase them; the function stops meanwhile',
      notes: [DATABASE],
      flags: { ...WHOSE, ...DESTRUCTIVE, ...CLIENT },
      load: async () => (await import('./vacuum.ts')).vacuumDatabase,
    },
  ],
}
