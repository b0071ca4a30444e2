/** Finds the files and folders of this machine that would give a program the cluster. */
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expandHome } from '../../base/text/read.ts'
import { localNodes, nodesOfUser } from '../../client/locate/known-cluster.ts'
import { givenOptions } from '../../client/locate/named-cluster.ts'
import { USUAL_KEY_FILE } from '../../diagnosis/backup-places.ts'
import { APPLICATION_FOLDER, dataRoot } from '../../directory/directory.ts'
import { type Invocation, textFlag } from '../command.ts'
import { flagsOfJoin, keptFlags } from '../node/kept-flags.ts'
import { installedServices, topicPathOf } from '../service/systemd.ts'
import { joinFlagsOf } from '../service/unit.ts'

const SECRET_FLAGS = [
  'data',
  'objects-dir',
  'topic-file',
  'default-topic-file',
  'tls-key',
  'config',
]

/** Some of the paths may not exist. */
export async function secretsOf(invocation: Invocation): Promise<string[]> {
  const { env } = invocation.io
  const services = installedServices(env)
  const folders = [
    join(dataRoot(env), APPLICATION_FOLDER),
    dirname(topicPathOf({ isSystem: false }, env)),
  ]
  for (const folder of folders) {
    try {
      // A node that starts later would make it, and only what exists can be hidden.
      mkdirSync(folder, { recursive: true, mode: 0o700 })
    } catch {
      // Then no node of this user can make it either.
    }
  }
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
    ...nodes,
    dirname(topicPathOf({ isSystem: true }, env)),
    expandHome(USUAL_KEY_FILE),
    invocation.config?.path,
    ...SECRET_FLAGS.flatMap((flag) => [
      textFlag(invocation, flag),
      ...options.map((given) => given.get(flag)?.text),
      ...services.map((unit) => joinFlagsOf(unit)[flag]),
    ]),
  ].filter((path): path is string => Boolean(path))
}
