/** Finds the files and folders of this machine that would give a program the cluster. */

import { existsSync, mkdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expandHome } from '../../base/text/read.ts'
import { localNodes, nodesOfUser } from '../../client/locate/known-cluster.ts'
import { givenOptions } from '../../client/locate/named-cluster.ts'
import { USUAL_KEY_FILE } from '../../diagnosis/backup-places.ts'
import { APPLICATION_FOLDER, dataRoot } from '../../directory/directory.ts'
import { storedLaunch } from '../../directory/launch-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { secretPathsOf } from '../../options/given-options.ts'
import { type Invocation, textFlag } from '../command.ts'
import { flagsOfJoin, keptFlags } from '../node/kept-flags.ts'
import { installedServices, topicPathOf } from '../service/systemd.ts'
import { joinFlagsOf } from '../service/unit.ts'

/** Some of the paths may not exist. */
export async function secretsOf(invocation: Invocation): Promise<string[]> {
  const { env } = invocation.io
  const services = installedServices(env)
  const folders = [
    join(dataRoot(env), APPLICATION_FOLDER),
    dirname(topicPathOf({ isSystem: false }, env)),
  ]
  // A node that starts later would make them, and would have its secrets there at once.
  for (const folder of folders) makeOwnFolder(folder)
  const found = await Promise.all(
    [localNodes(invocation), nodesOfUser(env)].map((one) => one.catch(() => [])),
  )
  const nodes = [...found.flat().map(({ path }) => path), ...services.map(({ data }) => data)]
  const options = [
    givenOptions(invocation),
    ...nodes.map((path) => keptFlags(dataRoot(env), path, null, flagsOfJoin(path))),
  ]
  return [
    ...folders,
    ...nodes.flatMap((path) => [path, ...(storedLaunch(nodeDisk, path)?.secrets ?? [])]),
    dirname(topicPathOf({ isSystem: true }, env)),
    expandHome(USUAL_KEY_FILE),
    ...secretPathsOf((flag) =>
      flag === 'config' ? invocation.config?.path : textFlag(invocation, flag),
    ),
    ...options.flatMap((given) => secretPathsOf((flag) => given.get(flag)?.text)),
    ...services.flatMap((unit) => secretPathsOf((flag) => joinFlagsOf(unit)[flag])),
  ]
}

/** It makes nothing in another user's home, which `sudo` may have kept. */
function makeOwnFolder(folder: string): void {
  let parent = folder
  while (!existsSync(parent)) parent = dirname(parent)
  try {
    if (statSync(parent).uid === process.getuid?.())
      mkdirSync(folder, { recursive: true, mode: 0o700 })
  } catch {
    // Then no node of this user can make it either.
  }
}
