/**
 * The load of the HTTP cases, made by the program wrk: one thread, kept-alive connections, no
 * pipelining.
 */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually, Running, temporaryDirectory } from '../test/support/process/harness.ts'
import type { LoadCase, LoadOutcome } from './load.ts'

/** Null: it is not installed. */
export function wrkVersion(): string | null {
  const { error, stdout } = spawnSync('wrk', ['--version'], { encoding: 'utf8' })
  return error === undefined ? (/\d+\.\d+\.\d+/.exec(stdout)?.[0] ?? 'unknown') : null
}

/**
 * In Lua. The keys are those of load.ts. Throughput counts from the end of the warm-up; wrk cannot
 * reset its latencies.
 */
function scriptOf({ operation, keys, valueBytes, warmUpMs }: LoadCase): string {
  const [method, body] =
    operation === 'http-put' ? ['PUT', `string.rep("x", ${valueBytes})`] : ['GET', 'nil']
  return `
    local ffi = require("ffi")
    ffi.cdef("int gettimeofday(long *time, void *zone);")
    local time = ffi.new("long[2]")
    local function nowMs()
      ffi.C.gettimeofday(time, nil)
      return tonumber(time[0]) * 1000 + tonumber(time[1]) / 1000
    end
    function setup(thread) only = thread end
    function init()
      form = wrk.format("${method}", "/v1/kv/k%023d", nil, ${body})
      fromMs, count, forMs = nowMs() + ${warmUpMs}, 0, 1
    end
    function request()
      local ms = nowMs() - fromMs
      if ms > 0 then count, forMs = count + 1, ms end
      if count == 1 then io.stdout:write("counting\\n") io.stdout:flush() end
      return form:format(math.random(0, ${keys - 1}))
    end
    function done(summary, latency)
      local errors = summary.errors
      print(("result %f %f %f %d"):format(
        math.max(0, only:get("count") - errors.status) / only:get("forMs") * 1000,
        latency:percentile(50) / 1000,
        latency:percentile(99) / 1000,
        errors.connect + errors.read + errors.write + errors.status + errors.timeout))
    end`
}

/** `edge` as in `Contender.measure`. */
export async function measureWithWrk(
  url: string,
  load: LoadCase,
  edge: (client: number) => void,
): Promise<LoadOutcome> {
  const script = join(temporaryDirectory(), 'load.lua')
  writeFileSync(script, scriptOf(load))
  const command = ['wrk', '-t1', `-c${load.connections}`, '-d1h', '-s', script, url]
  // A signal ends it, because its own duration is in whole seconds and a process that has ended has
  // no CPU time to read.
  const wrk = new Running({ command })
  // The warm-up runs on wrk's clock, which starts later than ours.
  await eventually(
    "the end of wrk's warm-up",
    () => wrk.exit !== null || wrk.stdout.includes('counting'),
  )
  if (wrk.exit === null) edge(wrk.pid)
  await sleep(load.measureMs)
  if (wrk.exit === null) edge(wrk.pid)
  wrk.signal('SIGINT')
  await wrk.ended()
  const figures = /^result (.*)/m.exec(wrk.stdout)?.[1]?.split(' ').map(Number)
  if (figures === undefined) throw new Error(`wrk failed\n${wrk.tail()}`)
  const [perSecond = 0, p50Ms = 0, p99Ms = 0, failures = 0] = figures
  return { perSecond, p50Ms, p99Ms, failures, errors: failures > 0 ? ['HTTP errors'] : [] }
}
