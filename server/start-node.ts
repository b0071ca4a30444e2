/**
 * Checks the options of a node, takes its data directory, and starts it. `join` and programs that
 * embed a node (node.ts) both begin here.
 */

import { keepAdvice, messageIn, plain } from '../base/pure/advice.ts'
import { dataRoot, openProgramFolders, takeDirectory } from '../directory/directory.ts'
import type { StoredLaunch } from '../directory/launch-file.ts'
import { nodeDisk } from '../directory/node-disk.ts'
import { StorageError } from '../directory/storage-error.ts'
import { openStretchCache } from '../directory/topic-cache.ts'
import { withRemedy } from '../node/local/damage-remedy.ts'
import { clearAfterLeaving } from '../node/local/erase-secrets.ts'
import { StartError } from '../node/local/start-error.ts'
import { findTraces } from '../node/metrics/find-traces.ts'
import { previewRefusal } from '../node/preview/directory.ts'
import type { StateMachine } from '../node/state/machine.ts'
import { type NodeOptions, UsageError } from '../options/config.ts'
import { refuseGuessable } from '../options/guessable.ts'
import type { Log } from '../options/log.ts'
import { deriveTopic, parseTopic } from '../options/topic.ts'

import { LocalNode } from './local-node.ts'

/** Starts a node. It runs the key-value store when `machine` is null. */
export async function startNode(
  options: NodeOptions,
  {
    log,
    machine,
    folders = [],
    whyStarting,
    launchIn = () => ({ launch: { by: 'program' } }),
  }: {
    readonly log: Log
    readonly machine: StateMachine | null
    readonly folders?: readonly string[]
    readonly whyStarting?: () => string | null
    /**
     * Returns how the node is being run. It is called once, with the data directory that the node
     * has taken.
     */
    readonly launchIn?: (directory: string) => StoredLaunch
  },
): Promise<LocalNode> {
  const { s3, https, zone, capacity, objectsDir } = options
  for (const [flag, value] of Object.entries({
    s3: s3 || null,
    https: https || null,
    'dns-hook': options.dnsHook,
    zone,
    capacity,
    'objects-dir': objectsDir,
  })) {
    if (value !== null && machine !== null)
      throw new UsageError(
        `--${flag} needs the key-value store, but this node runs another state machine`,
      )
  }
  if (parseTopic(options.topic).isPhrase) refuseGuessable(options)
  const cache = openStretchCache(nodeDisk, dataRoot())
  const derived = await deriveTopic(options.topic, { cache })
  const makeTraces = await findTraces((reason) => log('warn', 'traces.off', { reason }))
  const directory = await takeDirectory(
    nodeDisk,
    options.data === null
      ? { dataRoot: dataRoot(), discoveryKey: derived.discoveryKey.toHex() }
      : { data: options.data },
    async (path) => {
      const refusal = await previewRefusal(nodeDisk, path)
      if (refusal !== null) throw new StartError('preview-data', refusal)
    },
  )
  try {
    clearAfterLeaving(directory)
    openProgramFolders(nodeDisk, directory.path, folders)
    const node = new LocalNode({
      options,
      derived,
      directory,
      log,
      machine,
      makeTraces,
      whyStarting,
      launch: launchIn(directory.path),
    })
    await node.start()
    return node
  } catch (error) {
    if (error instanceof StorageError || error instanceof StartError) {
      const message = withRemedy(
        { code: error.code, message: messageIn(error) },
        nodeDisk,
        directory.path,
      )
      keepAdvice(error, { message }).message = plain(message)
    }
    await directory.lock.release()
    throw error
  }
}
