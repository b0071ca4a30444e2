/**
 * Interprets the keys of a wrangler file, the configuration of a Cloudflare Workers project. A key
 * that is neither used nor known to be safe to ignore is refused by name, unless its value is
 * empty.
 */
import { dirname, resolve } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { distance } from '../../../base/options/nearest.ts'
import { isObject } from '../../../base/pure/shapes.ts'
import { HYPERDRIVE } from '../../bindings/hyperdrive.ts'
import type { Assets, Compatibility, Cron } from '../../store/record.ts'
import { hostNameIn } from '../names.ts'
import { CLOUDFLARE_BINDINGS, cloudflareBindingsOf, type Unavailable } from './cloudflare-only.ts'
import type { BundleOptions, Job } from './compile.ts'
import { cloudflareCron } from './cron.ts'
import type { ModuleRule } from './module-rules.ts'
import {
  type Database,
  databasesOf,
  type WorkerdConfig,
  workerdConfigOf,
} from './workerd-config.ts'
import { type Kind, LIST, oneOf, SWITCH, Table, TEXT, TEXTS, tableOf } from './wrangler-file.ts'

/**
 * A parsed wrangler file. Paths are absolute, except `file` and the esbuild options in `bundling`,
 * which are relative to its `root`.
 */
export interface Config {
  readonly file: string
  readonly name: string | null
  /** The names under which the file's environments are deployed, with that of its top level. */
  readonly environmentNames?: readonly string[]
  /** The main module, or null if the file names none. */
  readonly main: string | null
  /** `pages_build_output_dir`, or null for a Workers project. */
  readonly pagesOutput: string | null
  readonly bundling: BundleOptions
  readonly build: { command: string; cwd: string; watched: readonly string[] } | null
  readonly vars: Readonly<Record<string, unknown>>
  /** KV namespace ids by binding name. The id is null if the file gives none. */
  readonly kv: Readonly<Record<string, string | null>>
  readonly assets: (Omit<Assets, 'manifest'> & { readonly directory: string }) | null
  readonly workerd: WorkerdConfig
  readonly databases: readonly Database[]
  readonly unavailable: readonly Unavailable[]
  /**
   * `crons` and `hosts` are null if the file does not set them. A deploy then keeps those of the
   * current version.
   */
  readonly crons: readonly Cron[] | null
  readonly hosts: readonly string[] | null
  readonly compatibility: Compatibility
  readonly requiredSecrets: readonly string[]
  readonly isPlacementOff: boolean
  readonly devPort: number | null
  readonly warnings: readonly string[]
}

/**
 * Keys that are ignored. They concern Cloudflare's account, network and tools, or files that
 * wrangler or Vite generate.
 */
const HARMLESS = `$schema account_id workers_dev preview_urls previews observability logpush
  upload_source_maps send_metrics dependencies_instrumentation keep_vars compliance_region legacy_env env
  preserve_file_names python_modules
  configPath userConfigPath topLevelName definedEnvironments targetEnvironment`.split(/\s+/)

const PRODUCTS: Readonly<Record<string, string>> = {
  wasm_modules: 'import the file instead',
  text_blobs: 'import the file instead',
  data_blobs: 'import the file instead',
  site: 'Workers Sites; use "assets"',
}
/** Keys that a wrangler environment does not inherit from the top level. */
const NOT_INHERITED = [
  ...`vars define secrets kv_namespaces durable_objects d1_databases r2_buckets queues services workflows
  ratelimits version_metadata unsafe connect containers tail_consumers streaming_tail_consumers`.split(
    /\s+/,
  ),
  ...Object.keys(CLOUDFLARE_BINDINGS),
]

const PAGES_KEY = 'pages_build_output_dir'
const NAVIGATION_SINCE = '2025-04-01'
const ID_CHARS_MAX = 128
const TYPOS_MAX = 2

const ANY: Kind<unknown> = { name: 'a value', has: (_): _ is unknown => true }
const NUMBER: Kind<number> = { name: 'a number', has: (one) => typeof one === 'number' }
const WORKER_FIRST: Kind<boolean | string[]> = {
  name: 'true, false, or a list of patterns that begin with / or !/',
  has: (one): one is boolean | string[] =>
    SWITCH.has(one) || (TEXTS.has(one) && one.every((rule) => /^!?\//.test(rule))),
}

/**
 * Reads a wrangler file. `environment` selects a section of its `env`, and `deployedAs` is the
 * function's name if the command gives one. Throws UsageError.
 */
export function configOf(
  file: string,
  environment: string | null,
  deployedAs: string | null = null,
  mode: Job['mode'] = 'production',
): Config {
  const top = tableOf(file)
  const config = configIn(inEnvironment(top, environment, mode), resolve(dirname(file)), deployedAs)
  return { ...config, environmentNames: environmentNamesIn(top) }
}

/** A file that Vite has generated holds one environment, and only lists the others. */
function environmentNamesIn({ values }: Table): string[] {
  const { name, topLevelName: base = name, definedEnvironments: listed, env } = values
  const sections = isObject(env) ? env : {}
  const names = [
    ...Object.keys(sections),
    ...(Array.isArray(listed) ? listed : []),
    ...(PAGES_KEY in values ? ['preview'] : []),
  ].map((one) => (isObject(sections[one]) && sections[one].name) || `${base}-${one}`)
  return [base, ...names].filter((one) => typeof one === 'string')
}

/** Interprets keys whose paths are relative to the absolute path `root`. Throws UsageError. */
export function configIn(table: Table, root: string, deployedAs: string | null): Config {
  const { file } = table.ignore(HARMLESS)
  const main = table.get('main', TEXT)
  const output = table.get(PAGES_KEY, TEXT)
  const rival = ['main', 'assets'].find((key) => output !== undefined && table.has(key))
  if (rival)
    throw table.error(rival, `is for a Worker, but "${PAGES_KEY}" is for Pages: remove one`)
  const flags = table.get('compatibility_flags', TEXTS) ?? []
  const compatibility = { date: table.get('compatibility_date', TEXT) ?? null, flags }
  const name = table.get('name', TEXT) ?? null
  const databases = databasesOf(table, root)
  const workerd = workerdConfigOf(table, [deployedAs ?? [], name ?? []].flat(), databases)
  const unavailable = [...cloudflareBindingsOf(table), ...workerd.unavailable]
  const config: Config = {
    file,
    compatibility,
    name,
    workerd,
    databases,
    unavailable,
    main: main === undefined ? null : resolve(root, main),
    pagesOutput: output === undefined ? null : resolve(root, output),
    bundling: bundlingOf(table, root),
    build: buildOf(table.table('build'), root),
    // The JSON round trip turns TOML dates into strings.
    vars: JSON.parse(JSON.stringify(table.table('vars').ignoreAll().values)),
    kv: namespacesOf(table),
    assets: assetsOf(table, root, compatibility),
    crons:
      table.table('triggers').withoutEffect(['events']).get('crons', TEXTS)?.map(cloudflareCron) ??
      null,
    hosts: hostsOf(table),
    requiredSecrets: table.table('secrets').get('required', TEXTS) ?? [],
    isPlacementOff: Object(table.get('placement', ANY)).mode === 'off',
    devPort: table.table('dev').ignoreAll().get('port', NUMBER) ?? null,
    warnings: [
      ...table.warnings(),
      ...unavailable
        .filter(([, product]) => product !== HYPERDRIVE)
        .map(
          ([binding, product]) =>
            `${file}: env.${binding} throws when it is used, because raft-p2p does not provide ${product}`,
        ),
    ],
  }
  const refused = table.unread().map((key) => {
    const meant = table.known().find((one) => distance(key, one) <= TYPOS_MAX)
    const note = PRODUCTS[key] ?? (meant && `did you mean "${meant}"?`)
    return `"${key}"${note ? ` (${note})` : ''}`
  })
  if (refused.length > 0) {
    throw new UsageError(
      `${file}: raft-p2p does not support ${refused.join(', ')}`,
      'docs/reference/apps.md lists the supported keys',
    )
  }
  if (main?.toLowerCase().endsWith('.py'))
    throw table.error('main', 'is Python, which is not supported')
  return config
}

/** Lists the names that the file puts into `env`, as often as it does so. */
export function bindingNamesOf({ vars, kv, assets, workerd, unavailable }: Config): string[] {
  const others = [...workerd.env, ...unavailable].map(([name]) => name)
  return [Object.keys(vars), Object.keys(kv), assets?.binding ?? [], others].flat()
}

/**
 * A Pages project always has the environments `production`, which a deploy takes by default and
 * which keeps the name, and `preview`.
 */
function inEnvironment(top: Table, given: string | null, mode: Job['mode']): Table {
  const { file } = top
  const isPages = top.has(PAGES_KEY)
  const environment = given ?? (isPages && mode === 'production' ? 'production' : null)
  if (environment === null || top.values.targetEnvironment === environment) return top
  const all = top.table('env')
  const suffix = isPages && environment === 'production' ? '' : `-${environment}`
  const name = top.get('name', TEXT)?.concat(suffix)
  if (!Object.hasOwn(all.values, environment)) {
    if (isPages && ['production', 'preview'].includes(environment))
      return new Table(file, '', { ...top.values, name })
    throw all.error(environment, 'is missing')
  }
  const inherited = Object.entries(top.values).filter(([key]) => !NOT_INHERITED.includes(key))
  const { values } = all.table(environment)
  return new Table(file, '', { ...Object.fromEntries(inherited), name, ...values })
}

function bundlingOf(table: Table, root: string): BundleOptions {
  const rules = table.tables('rules').map((rule): ModuleRule => {
    const kind = oneOf('Text', 'Data', 'CompiledWasm', 'ESModule', 'CommonJS')
    const type = rule.ignore(['fallthrough']).required('type', kind)
    return {
      type,
      globs: rule.required('globs', TEXTS),
      fallthrough: rule.values.fallthrough === true,
    }
  })
  const [tsconfig, jsxFactory, jsxFragment] = ['tsconfig', 'jsx_factory', 'jsx_fragment'].map(
    (key) => table.get(key, TEXT),
  )
  const noBundle = table.get('no_bundle', SWITCH) ?? false
  const base = table.get('base_dir', TEXT)
  return {
    root,
    rules,
    noBundle,
    findsModules: table.get('find_additional_modules', SWITCH) ?? noBundle,
    ...(base && { baseDirectory: resolve(root, base) }),
    esbuild: {
      define: table.table('define').all(TEXT),
      alias: table.table('alias').all(TEXT),
      minify: table.get('minify', SWITCH) ?? false,
      keepNames: table.get('keep_names', SWITCH) ?? true,
      ...(tsconfig && { tsconfig }),
      ...(jsxFactory && { jsxFactory }),
      ...(jsxFragment && { jsxFragment }),
    },
  }
}

function buildOf(build: Table, root: string): Config['build'] {
  const command = build.get('command', TEXT)
  const cwd = resolve(root, build.get('cwd', TEXT) ?? '.')
  const watched = [build.get('watch_dir', ANY) ?? 'src']
    .flat()
    .map((one) => resolve(root, `${one}`))
  return command ? { command, cwd, watched } : null
}

function namespacesOf(table: Table): Config['kv'] {
  const kv = new Map<string, string | null>()
  for (const namespace of table.tables('kv_namespaces')) {
    const binding = namespace.ignore(['preview_id', 'remote']).required('binding', TEXT)
    if (kv.has(binding)) throw namespace.error('binding', `repeats ${binding}`)
    const id = namespace.get('id', TEXT) || null
    if (encodeURIComponent(id ?? '').length > ID_CHARS_MAX) {
      throw namespace.error('id', `has more than ${ID_CHARS_MAX} characters`)
    }
    kv.set(binding, id)
  }
  return Object.fromEntries(kv)
}

function assetsOf(table: Table, root: string, { date, flags }: Compatibility): Config['assets'] {
  if (table.get('assets', ANY) === undefined) return null
  const assets = table.table('assets')
  const html = oneOf('auto-trailing-slash', 'force-trailing-slash', 'drop-trailing-slash', 'none')
  const notFound = oneOf('single-page-application', '404-page', 'none')
  return {
    directory: resolve(root, assets.required('directory', TEXT)),
    binding: assets.get('binding', TEXT) ?? null,
    htmlHandling: assets.get('html_handling', html) ?? 'auto-trailing-slash',
    notFoundHandling: assets.get('not_found_handling', notFound) ?? 'none',
    runWorkerFirst: assets.get('run_worker_first', WORKER_FIRST) ?? false,
    navigationPrefersAssets:
      flags.includes('assets_navigation_prefers_asset_serving') ||
      ((date ?? NAVIGATION_SINCE) >= NAVIGATION_SINCE &&
        !flags.includes('assets_navigation_has_no_effect')),
  }
}

/** A custom domain, or a route for a whole host, becomes a host name of the function. */
function hostsOf(table: Table): string[] | null {
  const routes = [table.get('route', ANY) ?? [], table.get('routes', LIST) ?? []].flat()
  const hosts = routes.map((route) => {
    const pattern = TEXT.has(route)
      ? route
      : table.table('routes', route).ignoreAll().required('pattern', TEXT)
    const host = hostNameIn(pattern.replace(/^https?:\/\/|\/\*$/g, ''))
    if (host !== null) return host
    throw table.error('routes', `takes whole hosts such as example.com/*, not ${pattern}`)
  })
  return hosts.length === 0 ? null : hosts
}
