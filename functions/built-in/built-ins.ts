/**
 * The built-in modules that a function may load on Node. A new version of Node can bring a module
 * that its permission model does not cover, so a module must be checked for access to files and
 * processes before it enters this list. file-guards.ts closes the known gaps.
 */
import Module from 'node:module'

/** Of the modules of Node 26, the list lacks only `ffi`, which calls native code. */
export const BUILT_INS: ReadonlySet<string> = new Set(
  `_http_agent _http_client _http_common _http_incoming _http_outgoing _http_server _stream_duplex
  _stream_passthrough _stream_readable _stream_transform _stream_wrap _stream_writable _tls_common
  _tls_wrap assert assert/strict async_hooks buffer child_process cluster console constants crypto
  dgram diagnostics_channel dns dns/promises domain events fs fs/promises http http2 https inspector
  inspector/promises module net os path path/posix path/win32 perf_hooks process punycode querystring
  readline readline/promises repl sea sqlite stream stream/consumers stream/promises stream/web
  string_decoder sys test test/reporters timers timers/promises tls trace_events tty url util
  util/types v8 vm wasi worker_threads zlib`.split(/\s+/),
)

/**
 * From now on `import`, `require` and `process.getBuiltinModule` throw for every built-in module
 * that is not allowed.
 */
export function allowBuiltIns(allowed: ReadonlySet<string> = BUILT_INS): void {
  const check = (specifier: string): void => {
    if (!Module.isBuiltin(specifier) || allowed.has(specifier.replace(/^node:/, ''))) return
    const message = `the module "${specifier}" is not available to functions`
    throw Object.assign(new Error(message), { code: 'ERR_ACCESS_DENIED' })
  }
  Module.registerHooks({
    resolve(specifier, context, next) {
      check(specifier)
      return next(specifier, context)
    },
  })
  const { getBuiltinModule } = process
  process.getBuiltinModule = (specifier: string) => {
    check(specifier)
    return getBuiltinModule(specifier)
  }
}
