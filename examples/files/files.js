#!/usr/bin/env node
/** The command line of the file store. */
import { parseArgs } from 'node:util'
import { commandsFor } from './commands.js'
import { printable } from './printable.js'

const USAGE = `A file store that spreads itself over your machines.

  files.js join <topic>      starts a machine [--data DIR] [--port 7800] [--copies 3]
                             [--away SECONDS] [--keep SECONDS] [--chunk BYTES]
  files.js put FILE [NAME]   stores a file; FILE - reads stdin
  files.js get NAME [FILE]   fetches it; without FILE, to stdout
  files.js rm NAME           removes it
  files.js ls                lists all files, and the machines that hold them
  files.js store             tells what lies on this machine

Each command takes --port, which join prints when it is ready. The flags of the node
are set in the environment: RAFT_P2P_EXPECT=1 for --expect 1, RAFT_P2P_DHT=off for --dht off.`

/** How many arguments each command takes, at least and at most. */
const ARGUMENTS = { join: [0, 1], put: [1, 2], get: [1, 2], rm: [1, 1], ls: [0, 0], store: [0, 0] }
const FLAGS = ['copies', 'away', 'keep', 'chunk', 'data', 'port']

const options = Object.fromEntries(FLAGS.map((flag) => [flag, { type: 'string' }]))
const { values, positionals } = parseArgs({ options, allowPositionals: true, strict: false })
const givenPort = values.port ?? process.env.FILES_PORT
const port = Number(givenPort ?? 7800)
const [command = '', ...args] = positionals

async function join(topic = process.env.RAFT_P2P_TOPIC) {
  if (!topic) throw new Error('join needs a topic; make one with: raft-p2p topic')
  const settings = {
    copies: countOf('copies', 3),
    chunkBytes: countOf('chunk', 4 * 1024 * 1024),
    awayMsMax: 1000 * countOf('away', 30),
    keepMs: 1000 * countOf('keep', 60),
  }
  // Only this command loads the library, which takes longer than most of the others run.
  const { hideArguments } = await import('raft-p2p')
  hideArguments('files.js join')
  const { serve } = await import('./serve.js')
  // Without --port, a second store on this machine takes any port.
  await serve({ topic, data: values.data }, settings, { port, orAnyPort: givenPort === undefined })
}

function countOf(flag, otherwise) {
  if (/^[1-9]\d*$/.test(values[flag] ?? otherwise)) return Number(values[flag] ?? otherwise)
  throw new Error(`--${flag} takes a whole number above 0`)
}

/** What is wrong with the command line: null if nothing is, and empty if the usage says it all. */
function mistake() {
  if (values.help || !Object.hasOwn(ARGUMENTS, command)) return ''
  for (const [flag, value] of Object.entries(values)) {
    if (!FLAGS.includes(flag)) return `there is no flag --${flag}`
    if (value === true) return `--${flag} needs a value`
  }
  if (!Number.isInteger(port) || port < 0 || port > 65535) return `"${givenPort}" is no port`
  const [least, most] = ARGUMENTS[command]
  if (args.length > most) return `too many arguments for ${command}`
  return args.length < least ? '' : null
}

const wrong = mistake()
if (wrong !== null) {
  console.error(wrong === '' ? USAGE : `files: ${printable(wrong)}\n\n${USAGE}`)
  process.exit(2)
}
for (const flag of command === 'join' ? [] : Object.keys(values)) {
  if (flag !== 'port') console.error(`files: --${flag} has no effect here: only join takes it`)
}
try {
  await { join, ...commandsFor(port) }[command](...args)
} catch (error) {
  const noStore = `no store runs on port ${port}: start one with join, or name another with --port`
  console.error(`files: ${error.code === 'ECONNREFUSED' ? noStore : printable(error.message)}`)
  process.exit(1)
}
