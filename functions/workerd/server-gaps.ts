/**
 * What a deployed server lacks, or does otherwise than its own runtime. `deploy` warns from this
 * table, the adapter (inside/server/) throws from it, and the comparison in
 * test/process/functions/servers/ checks it and writes it into docs/reference/apps.md.
 */

export interface Gap {
  /** A module of Node without `node:`, or else `Deno`, `Bun` or `globalThis`. */
  readonly owner: string
  readonly names: readonly string[]
  /**
   * Using something that is `missing` fails. If workerd has a stub in its place, the error includes
   * `text`.
   */
  readonly kind: 'missing' | 'differs'
  /** The alternative to what is missing, or else the difference. */
  readonly text: string
  /** Finds a use that the names do not show, such as an option. It must have the flag `g`. */
  readonly pattern?: RegExp
}

export interface GapUse {
  readonly gap: Gap
  /** The offset in the code. */
  readonly at: number
  readonly warning: string
}

function missing(owner: string, names: string, text: string, pattern?: RegExp): Gap {
  return { owner, names: names.split(' '), kind: 'missing', text, ...(pattern && { pattern }) }
}

function differs(owner: string, names: string, text: string, pattern?: RegExp): Gap {
  return { ...missing(owner, names, text, pattern), kind: 'differs' }
}

/** The text for the functions that workerd does not export at all. */
export const FROM_NPM = 'use a package from npm'
const FIGURES = 'the figures are 0'
const HTTP = 'serve HTTP or WebSockets'
const MAIN_THREAD = 'do that work in the main thread'
const ON_UNCAUGHT = "use process.on('uncaughtException')"
const PROFILE = 'profile the program on Node'
const SIGNALS = 'no signal arrives, and the program ends without notice'
const AS_NODE = 'it formats as Node does'

export const GAPS: readonly Gap[] = [
  missing('assert', 'CallTracker', FROM_NPM),
  missing('async_hooks', 'AsyncLocalStorage.enterWith', 'use run()', /\.enterWith\(/g),
  differs(
    'async_hooks',
    'createHook executionAsyncId triggerAsyncId',
    'no hook is called, and each id is 0. Use AsyncLocalStorage',
  ),
  missing('buffer', 'isLatin1', FROM_NPM),
  missing(
    'child_process',
    'exec execSync execFile execFileSync fork spawn spawnSync',
    'run that work elsewhere, and fetch() it',
  ),
  missing('cluster', 'fork setupPrimary setupMaster', 'start the server in the main process'),
  differs(
    'crypto',
    'createHash createHmac',
    'SHA-3, BLAKE2 and RIPEMD throw. Use @noble/hashes',
    /\bcreateH(ash|mac)(?=\)?\(['"](sha3-|shake|blake2|ripemd|rmd))/gi,
  ),
  differs(
    'crypto',
    'createECDH generateKeyPair',
    'the curve secp256k1 throws. Use @noble/curves',
    /(createECDH\(|namedCurve: *)['"]secp256k1/g,
  ),
  missing(
    'crypto',
    'argon2 argon2Sync createMac getMacs parsePKCS12 randomUUIDv7 encapsulate decapsulate',
    FROM_NPM,
  ),
  missing('dgram', 'createSocket', 'use HTTP, WebSockets or node:net'),
  missing('diagnostics_channel', 'boundedChannel BoundedChannel', FROM_NPM),
  differs(
    'dns',
    'lookup resolve4 resolve6 resolveCname resolveMx resolveNs resolveSrv resolveTxt reverse Resolver setServers',
    "every query goes to Cloudflare's public resolver, which knows no local names",
  ),
  missing('dns', 'resolveTlsa', FROM_NPM),
  missing('domain', 'create', ON_UNCAUGHT),
  differs('fs', 'statfs statfsSync', FIGURES),
  missing('fs', 'Utf8Stream mkstemp mkstempSync openAsBlobSync', FROM_NPM),
  differs(
    'globalThis',
    'Date',
    'local time is UTC, whatever TZ says. Pass a timeZone to Intl',
    /\benv\.TZ ?=(?!=)/g,
  ),
  missing(
    'globalThis',
    'localStorage sessionStorage',
    'use env.kv',
    /(?<![.\w])(local|session)Storage(?=\.[gs]etItem\()/g,
  ),
  missing(
    'globalThis',
    'Worker',
    MAIN_THREAD,
    /\bnew Worker\((?=new URL|import\.meta|['"](\.|data:))/g,
  ),
  differs(
    'http',
    'request',
    'an agent cannot choose its proxy or certificates',
    /\bnew \w*ProxyAgent\(|Agent\(\{[^{}]*\b(ca|cert|pfx)\b/g,
  ),
  differs(
    'http',
    'Server.getConnections',
    'it counts 0, because the host has the connections',
    /\bserver\.getConnections\b/gi,
  ),
  missing('http', 'ServerResponse.addTrailers', 'send headers', /\.addTrailers\(/g),
  missing(
    'http',
    'isValidHeaderName isValidHeaderValue setGlobalProxyFromEnv websocketMask websocketUnmask',
    FROM_NPM,
  ),
  missing('http2', 'createServer createSecureServer connect', 'use node:http or fetch()'),
  missing('inspector', 'Session', PROFILE),
  missing('module', 'register registerHooks', 'build the program before the deploy'),
  differs('net', 'createServer', `it opens no port, so ${HTTP}`),
  differs(
    'os',
    'hostname cpus totalmem freemem loadavg uptime release networkInterfaces userInfo',
    'the machine is hidden, so the result is empty, 0 or "localhost"',
  ),
  differs(
    'perf_hooks',
    'PerformanceObserver',
    'it is never called',
    /\bnew [\w.]*PerformanceObserver\(/g,
  ),
  differs(
    'perf_hooks',
    'eventLoopUtilization timeOrigin',
    FIGURES,
    /(?<=\bperformance\.)(eventLoopUtilization|timeOrigin)\b/g,
  ),
  missing('perf_hooks', 'createSlidingWindowHistogram', FROM_NPM),
  differs('process', 'cpuUsage memoryUsage resourceUsage availableMemory', FIGURES),
  differs('process', 'getActiveResourcesInfo', 'the list is empty'),
  missing('process', 'addUncaughtExceptionCaptureCallback', ON_UNCAUGHT),
  missing('process', 'kill', 'use process.exit()'),
  differs('process', 'send', 'it exists, but no parent process listens'),
  differs('process', 'on', SIGNALS, /\bprocess\.(on|once)\(['"]SIG/g),
  differs(
    'tls',
    'connect',
    'certificates are always verified',
    /\brejectUnauthorized: *false|\bNODE_TLS_REJECT_UNAUTHORIZED\b/g,
  ),
  missing('tls', 'createServer', HTTP),
  missing(
    'tls',
    'getCACertificates setDefaultCACertificates getCertificateCompressionAlgorithms',
    FROM_NPM,
  ),
  missing('util', 'isPartialDeepStrictEqual markPromiseAsHandled debounce throttle', FROM_NPM),
  missing('v8', 'serialize deserialize', 'use structuredClone or JSON'),
  differs('v8', 'getHeapStatistics getHeapSpaceStatistics', FIGURES),
  missing('v8', 'startCpuProfile startHeapProfile setHeapProfileNearHeapLimit', PROFILE),
  missing('vm', 'runInContext runInNewContext', 'use new Function() for code that you trust'),
  missing('worker_threads', 'Worker', MAIN_THREAD),
  differs('worker_threads', 'MessageChannel', 'its ports have addEventListener(), but not on()'),
  missing(
    'zlib',
    'crc32c ZipEntry ZipFile ZipBuffer createZipArchive createZipArchiveSync zipFiles getMaxZipContentSize setMaxZipContentSize',
    FROM_NPM,
  ),
  differs('Deno', 'addSignalListener', SIGNALS),
  differs('Deno', 'inspect', AS_NODE),
  differs('Bun', 'inspect', AS_NODE),
  missing(
    'Bun',
    'BunRequest.cookies',
    'use the headers Cookie and Set-Cookie',
    /\b(req|request)\.cookies\.(get|set)\b/g,
  ),
  missing(
    'Bun',
    'BunFile.writer BunFile.write BunFile.delete',
    'keep data in env.kv, D1 or R2',
    /\bBun\.file\([^()]*\)\.(writer?|delete|unlink)\(/g,
  ),
  differs(
    'Bun',
    'serve',
    'a ReadableStream of type "direct" throws. Use enqueue()',
    /ReadableStream\(\{\s*type: *['"]direct/g,
  ),
]

export function gapText({ owner, kind, text }: Gap, name: string): string {
  const subject = owner === 'globalThis' ? name : `${owner}.${name}`
  return `${subject} ${kind === 'missing' ? 'is not available' : 'differs'}: ${text}`
}

/** Searches the text of one source file. */
export function gapUsesIn(code: string): GapUse[] {
  return GAPS.flatMap((gap) =>
    patternsOf(gap, code).flatMap((pattern) =>
      [...code.matchAll(pattern)].map(({ index, 0: found }) => {
        const name = gap.names.includes(found) ? found : (gap.names[0] as string)
        return { gap, at: index, warning: gapText(gap, name) }
      }),
    ),
  )
}

/** A name counts only as a member of its owner, because `exec` or `watch` may be anything else. */
function patternsOf({ owner, names, pattern }: Gap, code: string): RegExp[] {
  if (pattern !== undefined) return [pattern]
  const isGlobal = ['process', 'Deno', 'Bun'].includes(owner)
  if (!code.includes(owner) && owner !== 'Bun') return []
  const name = `\\b(?:${names.join('|')})\\b`
  const specifier = `['"](?:node:)?${owner.toLowerCase()}(?:/promises)?['"]`
  if (!isGlobal && !new RegExp(specifier).test(code)) return []
  const source = `(?:from\\s*|=\\s*(?:await )?(?:[\\w$.]+\\(){1,2})${specifier}`
  const bound = new RegExp(`(?<![\\w$])[\\w$]+(?=(?:,\\s*\\{[^{}]*)?\\s*\\}?\\s*${source})`, 'g')
  const variables = [...(isGlobal ? [owner] : []), ...(code.match(bound) ?? [])].map(
    (one) => `(?<![\\w$])${one.replaceAll('$', '\\$')}`,
  )
  const holder = `(?:${[`${specifier}\\)+`, ...variables].join('|')})`
  return [
    new RegExp(`${name}(?<=${holder}(?:\\.default|\\.promises)?\\??\\.\\w+)`, 'g'),
    new RegExp(`${name}(?=[\\w$\\s,:]*\\}\\s*(?:${source}|=\\s*${holder}(?![\\w$])))`, 'g'),
  ]
}
