/** The commands for the operations on a single key, on the command line and in the shell. */

/** `flag`: what may stand before the key, with or without a number. */
export const WRITE_COMMANDS = {
  put: {
    command: 'put',
    argument: '<value...>',
    help: 'write a value',
    flag: { flag: 'lease', takes: 'LEASE', help: 'the key is deleted when this lease ends' },
  },
  delete: {
    command: 'del',
    argument: null,
    help: 'delete a key, if it exists',
    flag: { flag: 'prefix', takes: null, help: 'delete all keys that begin with <key>' },
  },
  append: {
    command: 'append',
    argument: '<value...>',
    help: 'add to the end of a value; an absent key is made',
    flag: null,
  },
  increment: {
    command: 'increment',
    argument: '[by]',
    help: 'add a whole number to a counter; an absent key counts as 0',
    flag: null,
  },
} as const
