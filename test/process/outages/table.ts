/**
 * Provokes conditions, tries every service, and compares the outcome with the table in
 * docs/operating/outages.md. `REWRITE=1` writes the rows instead.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { patience } from '../../support/patience.ts'
import { canMount, removeAll } from '../../support/process/disk-cluster.ts'
import { ROOT } from '../../support/process/harness.ts'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { CONDITIONS, type Condition } from './conditions.ts'
import { Fleet } from './fleet.ts'
import { type Phase, SERVICES, Stock } from './services.ts'

const PAGE = join(ROOT, 'docs/operating/outages.md')
/** Within this time a service must work, or fail with the cause. */
const PROMPT_MS = 30_000

type Name = keyof typeof CONDITIONS

/** Any other failure is repeated, because a restart or an election comes with some. */
async function works(attempt: () => Promise<unknown>, cause?: RegExp): Promise<boolean> {
  const endMs = Date.now() + PROMPT_MS * patience()
  for (let told = 'no answer'; ; await sleep(1000)) {
    const late = sleep(Math.max(0, endMs - Date.now()), told, { ref: false })
    const failure = await Promise.race([attempt().then(() => null, describe), late])
    if (failure === null) return true
    if (cause?.test(failure)) return false
    if (Date.now() >= endMs) throw new Error(failure)
    told = failure
  }
}

function describe(error: Error): string {
  return `${error.message} ${(error.cause as Error | undefined)?.message ?? ''}`
}

/** Returns for each service the names of its probes that work. */
async function tryAll(stock: Stock, phase: Phase, cause?: RegExp): Promise<string[][]> {
  const wrong: string[] = []
  const tryOne = async (service: string, name: string): Promise<string[]> => {
    const isWorking = await works(
      async () => SERVICES[service]?.[name]?.(stock, phase),
      cause,
    ).catch(({ message }) => void wrong.push(`${phase}: ${service}, ${name}: ${message}`))
    return isWorking ? [name] : []
  }
  const working = await Promise.all(
    Object.entries(SERVICES).map(async ([service, probes]) =>
      (await Promise.all(Object.keys(probes).map((name) => tryOne(service, name)))).flat(),
    ),
  )
  assert.is(wrong.length, 0, [...wrong, stock.fleet.first.app.node.running.tail()].join('\n'))
  return working
}

function cellsOf(during: string[][], restarted: string[][]): string[] {
  return Object.values(SERVICES).map((probes, at) => {
    const [before, after] = [during[at], restarted[at]].map((names = []) =>
      names.length === Object.keys(probes).length ? 'yes' : `**${names.join(', ') || 'no'}**`,
    )
    return before === after ? `${before}` : `${before}; after a restart ${after}`
  })
}

/** Keeps the probes that the written row promises. */
function promised(head: string, working: string[][]): string[][] {
  const written = readFileSync(PAGE, 'utf8').split(`\n${head} `)[1]?.split(/ \|\s/) ?? []
  return working.map((names, at) =>
    names.filter((name) => written[at] === 'yes' || written[at]?.split(/\*\*|, /).includes(name)),
  )
}

function compare(head: string, cells: readonly string[]): void {
  const page = readFileSync(PAGE, 'utf8')
  const row = `${head} ${cells.join(' | ')} |`
  const written = page.split('\n').find((line) => line.startsWith(head))
  if (process.env.REWRITE && written) writeFileSync(PAGE, page.replace(written, row))
  else assert.is(row, written)
}

export function testRows(count: 1 | 3, names: readonly Name[]): void {
  const rows = suite(`${count} machines`)
  const fleet = new Fleet()
  const isPossible = natLabAllowed() && canMount()
  rows.before(() => (isPossible ? fleet.start(count) : undefined))
  rows.after(() => fleet.close().finally(removeAll))
  for (const name of names) {
    const { begin, exhaust, cause, isWorstCase }: Condition = CONDITIONS[name]
    const head = `| ${name} | ${count} |`
    const probe = async (stock: Stock, phase: Phase): Promise<string[][]> => {
      await exhaust?.(fleet)
      const working = await tryAll(stock, phase, cause)
      return isWorstCase && count > 1 && !process.env.REWRITE ? promised(head, working) : working
    }
    ;(isPossible ? rows : rows.skip)(name, async () => {
      const stock = new Stock(fleet)
      await stock.fill()
      const end = await begin(fleet)
      let cells: string[]
      try {
        const during = await probe(stock, 'during')
        await fleet.restartFirst()
        cells = cellsOf(during, await probe(stock, 'restarted'))
      } finally {
        await end()
      }
      await tryAll(stock, 'after').finally(stock.release)
      compare(head, cells)
    })
  }
  rows.run()
}
