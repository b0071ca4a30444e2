/** `raft-p2p deploy`: builds a project or a module, and runs it on the machines of the cluster. */

import { existsSync } from 'node:fs'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome } from '../../base/text/read.ts'
import { checkName } from '../../functions/build/names.ts'
import { checkCron } from '../../functions/build/project/cron.ts'
import { namesModule } from '../../functions/build/project/entry.ts'
import { type Plan, planOf } from '../../functions/build/project/plan.ts'
import {
  type Code,
  codeFor,
  type Project,
  projectOf,
} from '../../functions/build/project/project.ts'
import { presentOf, unsignedWarning } from '../../functions/store/versions.ts'
import { type Engine, isServer } from '../../functions/store/workerd-bindings.ts'
import {
  aimed,
  EXIT,
  type Invocation,
  markDone,
  type Run,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { migrationWarnings } from '../d1/unapplied.ts'
import { mayProceed } from '../output/confirm.ts'
import { hostsOfFlag, portOfFlag } from './addresses.ts'
import { pauseWarning } from './deploy-pause.ts'
import { checkDerivedName, withOrigin } from './derived-name.ts'
import {
  chooseEngine,
  destinationOf,
  engineNote,
  engineOfFlag,
  localDestination,
} from './engine.ts'
import { NO_HOST } from './function-logs.ts'
import { rollback, withAccess } from './functions.ts'
import { keepClasses, keptClasses } from './kept-classes.ts'
import { deletedClasses, droppedSettings } from './losses.ts'
import { checkTokens } from './published-tokens.ts'
import { type Choices, checkRelease, release } from './release.ts'
import { reportVersion, rollout } from './rollout.ts'

/**
 * Passing this word to `--cron`, `--watch`, `--port` or `--host` clears that setting, which the new
 * version would otherwise inherit.
 */
const NONE = 'none'
const FORMS = "deploy takes a project's folder, a name and a file, or a name and --rollback"
const FOR_NEW_CODE = [
  'cron',
  'watch',
  'retries',
  'port',
  'host',
  'env',
  'engine',
  'share-with',
  'keep-running',
  'no-keep-running',
]

const ALL_KEYS = advice`on the built-in engine this app can read and write all keys. To limit it to its own, add --engine workerd, or run: ${onCluster('config set access=strict')}`
const NO_ADDRESS = 'For other machines, deploy it again with --port 8080, or give it a domain.'
const KEPT_ONCE = 'keeps running, once in the cluster'
const KEPT_ON_EACH = 'keeps running on every machine. For work that must run once, use --cron.'

export const deploy: Run = async (invocation) => {
  const { args } = invocation
  if (switchFlag(invocation, 'rollback')) {
    if (args.length !== 1) throw new UsageError(FORMS)
    const flag = FOR_NEW_CODE.find(
      (one) => textFlag(invocation, one) !== null || switchFlag(invocation, one),
    )
    if (flag !== undefined) throw new UsageError(`--${flag} is for a deploy with a file`)
    return rollback(invocation)
  }
  const name = args.length === 2 ? (args[0] as string) : null
  const path = expandHome(args.at(-1) ?? '.')
  if (name !== null) checkName(name)
  else if (!existsSync(path)) throw new UsageError(`there is no folder ${path}`, FORMS)
  const choices = await choicesOf(invocation)
  const environment = textFlag(invocation, 'env')
  const flag = engineOfFlag(invocation)
  const given = textFlag(invocation, 'topic-file') ?? invocation.io.env.RAFT_P2P_TOPIC_FILE
  const topicFile = given ? expandHome(given) : null
  const plan = await planOf({ path, name, environment, topicFile, mode: 'production', touch() {} })
  const early = await earlyCode(plan, flag)
  return withAccess(invocation, async (access) => {
    const { client } = access
    const present = await presentOf(access, plan.name)
    if (name === null) checkDerivedName(plan, present)
    const engine = chooseEngine(plan, flag, await destinationOf(access, present))
    const code = engine === early.engine ? early : await codeFor(plan, engine)
    const isResumed = engine === 'workerd' && present.bindings.workerd === undefined
    const kept = isResumed ? await keptClasses(client, plan.name) : null
    const project = withOrigin(projectOf(plan, code, present.bindings, kept), plan)
    const unsigned = present.version === 0 ? await unsignedWarning(access, plan.name) : null
    printWarnings(invocation, project)
    const { keepsRunning } = { ...present, ...choices }
    if (project.timersWarning && !keepsRunning)
      printWarnings(invocation, { warnings: [project.timersWarning] })
    printWarnings(invocation, { warnings: await checkTokens(access, plan, code) })
    for (const text of droppedSettings(present, project, choices)) warn(invocation.io, text)
    // Scripts compare the output of a single module's deploy, so only a person is told.
    const isUnconfined = present.version === 0 && engine === 'built-in' && !access.confinesApps
    if (isUnconfined && invocation.io.stderr.isTTY) warn(invocation.io, ALL_KEYS)
    const pause = await pauseWarning(client, present)
    if (pause !== null) warn(invocation.io, pause)
    const deleted = deletedClasses(present, project)
    if (switchFlag(invocation, 'dry-run'))
      printWarnings(invocation, await checkRelease(access, project, choices))
    const what = [
      `This deploys ${plan.name}${present.version === 0 ? '' : ` in place of version ${present.version}`}.`,
      ...recognisedNote(plan),
      ...deleted.map((one) => `The app loses the Durable Objects of the class ${one}.`),
    ]
    if (!(await mayProceed(invocation, { what, isMinor: deleted.length === 0, wasUnasked: true })))
      return EXIT.ok
    const takesPoint = !switchFlag(invocation, 'without-point')
    const released = await release(access, project, choices, present.bindings, takesPoint)
    const { record, notes } = released
    markDone(invocation, `version ${record.version} of ${record.name} is stored`)
    printWarnings(invocation, released)
    if (unsigned !== null) warn(invocation.io, unsigned)
    // A failure is harmless while the version is deployed, and `functions remove` writes them too.
    await keepClasses(client, record).catch(() => {})
    const nodes = await rollout(access, record)
    // The paths of a site or a server begin at the root, so it does not work below /fn/.
    const urls = new Set(
      nodes.flatMap((one) => one.urls).filter((url) => !(plan.recognised && url.includes('/fn/'))),
    )
    const needsAddress = plan.recognised && record.port === null && record.hosts.length === 0
    const lines = [
      `deployed ${record.name}, version ${record.version}`,
      ...(nodes.length === 0 ? [NO_HOST] : [...urls].map((url) => `  ${url}`)),
      ...engineNote(record),
      ...recognisedNote(plan),
      ...(record.keepsRunning
        ? [isServer(record.bindings.workerd) ? KEPT_ONCE : KEPT_ON_EACH]
        : []),
      ...(needsAddress ? [NO_ADDRESS] : []),
      ...(plan.config !== null && !plan.recognised && namesModule(path)
        ? [`configured by ${plan.config.file}`]
        : []),
      ...notes,
    ]
    const exitCode = reportVersion(invocation, record, nodes, lines, {
      recognised: plan.recognised,
    })
    const unapplied = await migrationWarnings(access, plan, record, { env: environment })
    printWarnings(invocation, { warnings: unapplied })
    return exitCode
  })
}

/**
 * Builds for the likely engine before the cluster is asked, so that code that builds for no engine
 * is refused without a cluster.
 */
async function earlyCode(plan: Plan, flag: Engine | null): Promise<Code> {
  const likely = chooseEngine(plan, flag, localDestination())
  try {
    return await codeFor(plan, likely)
  } catch (error) {
    if (flag !== null || plan.workerdProducts.length > 0) throw error
    return codeFor(plan, likely === 'workerd' ? 'built-in' : 'workerd').catch(() => {
      throw error
    })
  }
}

export function recognisedNote({ recognised }: Plan): string[] {
  return recognised === undefined ? [] : [`recognised as ${recognised}`]
}

export function printWarnings({ io }: Invocation, { warnings }: Pick<Project, 'warnings'>): void {
  for (const text of warnings)
    io.stderr.write(`raft-p2p: warning: ${escapeControls(aimed(io, text), 'layout')}\n`)
}

/** Parses the flags `--cron`, `--watch` and `--retries`. */
export async function triggersOf(invocation: Invocation): Promise<Choices> {
  const [cron, watch] = [textFlag(invocation, 'cron'), textFlag(invocation, 'watch')]
  const texts = cron === null || cron === NONE ? [] : [...new Set(cron.split('\n'))]
  const crons = texts.map((text) => ({ text, expression: text }))
  for (const one of crons) await checkCron(one, '--cron')
  const retries = textFlag(invocation, 'retries')
  if (retries !== null && retries !== NONE && !/^\d{1,9}$/.test(retries))
    throw new UsageError(`--retries must be a whole number or ${NONE}, but is "${retries}"`)
  return {
    ...(retries !== null && { retries: Number(retries) || undefined }),
    ...(cron !== null && { crons }),
    ...(watch !== null && { watch: watch === NONE ? null : watch }),
  }
}

async function choicesOf(invocation: Invocation): Promise<Choices> {
  const [port, host] = [textFlag(invocation, 'port'), textFlag(invocation, 'host')]
  const keeper = textFlag(invocation, 'share-with')
  return {
    ...(await triggersOf(invocation)),
    ...(switchFlag(invocation, 'keep-running') && { keepsRunning: true }),
    ...(switchFlag(invocation, 'no-keep-running') && { keepsRunning: undefined }),
    ...(keeper !== null && { shareWith: keeper === NONE ? null : keeper }),
    ...(port !== null && { port: port === NONE ? null : portOfFlag(port, 1) }),
    ...(host !== null && { hosts: host === NONE ? [] : hostsOfFlag(host) }),
  }
}
