/**
 * Removes the topic and tokens from the list of processes, which every user of the machine can read. cli.ts imports this file early, but
 * the arguments are visible until then, and `npx` keeps a copy. Only `--topic-file` never shows the topic.
 */
import { hideArguments } from '../node/local/process-title.ts'

const [, , command = ''] = process.argv
hideArguments(/^[a-z]{2,9}$/.test(command) ? `raft-p2p ${command}` : 'raft-p2p')
