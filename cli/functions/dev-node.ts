/**
 * The throwaway node of `raft-p2p dev`: a process of this executable, alone and on loopback. It
 * exits and deletes its data when its stdin, a pipe from `dev`, closes, so it goes away even when
 * `dev` is killed.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { inTemporaryFolder } from '../../base/files/temporary-folder.ts'
import { DEMO_FOLDER_PREFIX } from '../../client/locate/demo-folders.ts'
import { randomTopic } from '../../options/topic.ts'
import { CommandError } from '../command.ts'
import { LIFELINE_ENV } from '../demo/lifeline.ts'
import { ownCommand } from '../own-command.ts'

export interface DevNode {
  readonly directory: string
  /** Rejects when the node has ended. */
  readonly ended: Promise<never>
  /** Resolves when it listens. */
  readonly listening: Promise<void>
  readonly close: () => Promise<void>
}

const LOG_LINES_KEPT = 20

/**
 * Starts the node. Other commands find it only by `--data`, so a `deploy` in another terminal never
 * reaches it by mistake.
 */
export async function startDevNode(): Promise<DevNode> {
  const folder = inTemporaryFolder((parent) =>
    mkdtempSync(join(parent, `${DEMO_FOLDER_PREFIX}dev-`)),
  )
  const directory = join(folder, 'node')
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('RAFT_P2P_'))
  const own = { RAFT_P2P_TOPIC: randomTopic(), RAFT_P2P_DATA_ROOT: folder, [LIFELINE_ENV]: folder }
  const flags =
    '--name dev --expect 1 --dht off --no-lan --no-local --listen 127.0.0.1:0 --log json'
  const child = spawn(...ownCommand('join', '--data', directory, ...flags.split(' ')), {
    env: { ...Object.fromEntries(inherited), ...own },
    detached: true,
    stdio: ['pipe', 'ignore', 'pipe'],
  })
  const log: string[] = []
  const listening = new Promise<void>((resolve) => {
    createInterface({ input: child.stderr }).on('line', (line) => {
      if (log.push(line) > LOG_LINES_KEPT) log.shift()
      if (line.includes('"node.listening"')) resolve()
    })
  })
  const ended = once(child, 'close').then(() => {
    throw new CommandError('dev', `the node that dev started has ended:\n${log.join('\n')}`)
  })
  const closed = ended.catch(() => {})
  const close = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
    await rm(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  return { directory, ended, listening, close }
}
