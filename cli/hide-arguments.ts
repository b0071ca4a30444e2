/**
 * Removes the arguments, which may hold the topic or a token, from the process list, which every
 * user of the machine can read. cli.ts imports this file early, but the arguments are visible until
 * then, and `npx` keeps a copy. `--topic-file` avoids that exposure.
 */
import { hideArguments } from '../node/local/process-title.ts'

const [, , command = ''] = process.argv
hideArguments(/^([a-z]{2,9}|d1)$/.test(command) ? `raft-p2p ${command}` : 'raft-p2p')
