/**
 * Fills the gaps of workerd's Node modules. What cannot be provided throws an error with the same
 * text as the warning of `deploy` (../../../server-gaps.ts).
 */
import dgram from 'node:dgram'
import hooks from 'node:perf_hooks'
import process from 'node:process'
import url from 'node:url'
import util from 'node:util'
import vm from 'node:vm'
import { GAPS, gapText } from '../../../server-gaps.ts'
import { type Call, define, wrap } from '../patch.ts'
import { completeFiles } from './files.ts'
import { completeClient } from './http-client.ts'
import { provideParseArgs } from './parse-args.ts'
import { provideReadline } from './readline.ts'
import { completeTimers } from './timers.ts'

const RANDOM_BYTES_MAX = 65_536

export function completeModules(modifiedMs: number): void {
  completeFiles(modifiedMs)
  completeClient()
  completeTimers()
  provideParseArgs()
  provideReadline()
  provideScripts()
  compileAtOnce()
  define(url, { URLPattern: Reflect.get(globalThis, 'URLPattern') })
  define(hooks, { monitorEventLoopDelay })
  // Collectors of metrics call these unguarded, and an exception would lose the app's own metrics
  // too.
  define(process, { cpuUsage: () => ({ user: 0, system: 0 }), getActiveResourcesInfo: () => [] })
  for (const name of ['debuglog', 'debug']) wrap(util, name, debuglog)
  wrap(crypto, 'getRandomValues', fillInParts)
  refuseMissing()
}

function refuseMissing(): void {
  for (const gap of GAPS.filter(({ kind }) => kind === 'missing')) {
    const owner = Object(process.getBuiltinModule(gap.owner))
    // What workerd lacks altogether stays undefined, because packages test for it.
    for (const name of gap.names.filter((one) => typeof owner[one] === 'function')) {
      const errorOf = (): Error =>
        Object.assign(new Error(gapText(gap, name)), { code: 'ERR_METHOD_NOT_IMPLEMENTED' })
      const refuse = (): never => {
        throw errorOf()
      }
      if (gap.owner === 'dgram') failDatagrams(errorOf)
      else define(owner, { [name]: new Proxy(owner[name], { apply: refuse, construct: refuse }) })
    }
  }
}

/** A server that only sends metrics by UDP must still start, so only the use of a socket fails. */
function failDatagrams(errorOf: () => Error): void {
  let isLogged = false
  function fail(this: dgram.Socket): dgram.Socket {
    const error = errorOf()
    queueMicrotask(() => this.emit('error', error))
    return this
  }
  const send = (...args: unknown[]): void => {
    const done = args.at(-1)
    if (typeof done === 'function') process.nextTick(done, errorOf())
    if (!isLogged) console.error(errorOf().stack)
    isLogged = true
  }
  define(dgram.Socket.prototype, { bind: fail, connect: fail, send })
}

function provideScripts(): void {
  // biome-ignore lint/security/noGlobalEval: the program has asked to run this code.
  const runInThisContext: (code: string) => unknown = globalThis.eval
  class Script extends vm.Script {
    constructor(code: string, options?: vm.ScriptOptions) {
      super(code, options)
      this.runInThisContext = () => runInThisContext(code)
    }
  }
  const compileFunction = (code: string, names: string[] = []) => new Function(...names, code)
  define(vm, { runInThisContext, Script, compileFunction })
}

/** V8 compiles in the background, and workerd notices the result only at some later event. */
function compileAtOnce(): void {
  const { Module, Instance } = WebAssembly
  define(WebAssembly, {
    compile: async (bytes: BufferSource) => new Module(bytes),
    async instantiate(given: unknown, imports?: WebAssembly.Imports) {
      if (given instanceof Module) return new Instance(given, imports)
      const module = new Module(given as BufferSource)
      return { module, instance: new Instance(module, imports) }
    },
  })
}

function monitorEventLoopDelay({ resolution = 10 } = {}): object {
  const histogram = hooks.createHistogram()
  let timer: NodeJS.Timeout | null = null
  return define(histogram, {
    enable(): boolean {
      if (timer !== null) return false
      let lastMs = performance.now()
      timer = setInterval(() => {
        const nowMs = performance.now()
        histogram.record(Math.max(1, Math.round((nowMs - lastMs) * 1e6)))
        lastMs = nowMs
      }, resolution)
      return true
    },
    disable(): boolean {
      if (timer === null) return false
      clearInterval(timer)
      timer = null
      return true
    },
  })
}

/** workerd prints every section, whatever NODE_DEBUG says. */
function debuglog(call: Call, args: unknown[]): unknown {
  const sections = (process.env.NODE_DEBUG ?? '').replace(/[^\w,*]/g, '\\$&')
  const wanted = new RegExp(`^(${sections.replaceAll('*', '.*').replaceAll(',', '|')})$`, 'i')
  return wanted.test(`${args[0]}`) ? call(...args) : Object.assign(() => {}, { enabled: false })
}

/** workerd builds `randomBytes` on the web's call, and so inherits its limit. */
function fillInParts(call: Call, [bytes]: unknown[]): unknown {
  if (!(bytes instanceof Uint8Array)) return call(bytes)
  for (let at = 0; at < bytes.length; at += RANDOM_BYTES_MAX)
    call(bytes.subarray(at, at + RANDOM_BYTES_MAX))
  return bytes
}
