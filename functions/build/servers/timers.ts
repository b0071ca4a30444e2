/** Finds work that a server does without a request, which needs the app to keep running. */
import { packageOf, placeOf, type Sources, withoutComments } from './sources.ts'

const SCHEDULERS = new Set(
  `node-cron cron croner node-schedule toad-scheduler @breejs/later later agenda bull bullmq
  bee-queue pg-boss graphile-worker set-interval-async @nestjs/schedule`.split(/\s+/),
)
const INTERVAL = /\bsetInterval(?=\)?\()/
const ENDLESS_LOOP = /\b(?:while ?\((?:true|1)\)|for ?\(; ?; ?\))\s*\{/g
const PAUSE = /\bawait\b.{0,999}\b(setTimeout|sleep|delay)\b/
/** Matches a function, a method or an arrow function, from its name to the start of its body. */
const FUNCTION =
  /(?<![\w$])(?!(?:if|for|while|switch|catch|function|async)\b)([\w$]+)\s*(?:=\s*(?:async\s*)?(?:function\s*)?)?\([^()]*\)(?::[\w<> ]+)?\s*(?:=>\s*\{?|\{)/g
const BODY_LENGTH_MAX = 10_000

/**
 * Returns a warning if the project's code has timers, or uses a scheduler. The timers of other
 * packages only tidy up after requests, so they do not count.
 */
export function timersWarning({ own, ofPackages }: Sources): string | undefined {
  const inCode = [...own].sort().flatMap(([path, text]) => {
    const code = withoutComments(text)
    const at = timerIn(code)
    return at === undefined ? [] : `${placeOf(path, code, at)}: timers`
  })
  const scheduler = [...ofPackages.keys()]
    .map(packageOf)
    .sort()
    .find((name) => SCHEDULERS.has(name))
  const subject = scheduler === undefined ? inCode[0] : `the jobs of ${scheduler}`
  if (subject === undefined) return undefined
  return `${subject} run only from a request until the server sleeps. To run them all the time, deploy with --keep-running`
}

function timerIn(code: string): number | undefined {
  const rearms = (found: RegExpExecArray): boolean => {
    const body = bodyAfter(code, found)
    if (!body.includes('setTimeout(')) return false
    const name = `(?:this\\.#?|(?<![\\w$.]))${found[1]?.replaceAll('$', '\\$')}`
    return new RegExp(`setTimeout\\((?:\\s*${name}[,.]|[^]{0,300}?${name}\\()`).test(body)
  }
  const found =
    INTERVAL.exec(code) ??
    [...code.matchAll(ENDLESS_LOOP)].find((loop) => PAUSE.test(bodyAfter(code, loop))) ??
    (code.includes('setTimeout(') ? [...code.matchAll(FUNCTION)].find(rearms) : undefined)
  return found?.index
}

/** Returns the block that the match opens, or else the expression that follows it. */
function bodyAfter(code: string, { index, 0: head }: RegExpExecArray): string {
  const rest = code.slice(index + head.length, index + head.length + BODY_LENGTH_MAX)
  let depth = 0
  for (const { index: at, 0: sign } of rest.matchAll(/[(){};\n]/g)) {
    if ('({'.includes(sign)) depth++
    else if (')}'.includes(sign) ? --depth < 0 : depth === 0 && !head.endsWith('{'))
      return rest.slice(0, at)
  }
  return rest
}
