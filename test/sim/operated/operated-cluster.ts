/**
 * A further cluster at the end of some worlds, which checks the diagnosis. After each trouble the
 * state settles. Then a promise of `status` that a failure is tolerated is put to the test, and an
 * operator follows its remedies until every node calls the cluster healthy.
 */
import { diagnose, type Finding } from '../../../diagnosis/diagnosis.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { follow } from './remedies.ts'
import { Site } from './site.ts'
import { restartBeforeNetwork, TROUBLES } from './troubles.ts'
import { UNATTENDED } from './unattended.ts'

/** Links have timed out, alarms are raised, and the reports of all members have arrived. */
const SETTLE_MS = 8000
/** A silent link, an election, and a backlog that is too short to be reported. */
const WRITE_MS_MAX = 8000
/** The alarm about a refused copy alone stands for a minute. */
const HEAL_MS_MAX = 180_000
const TROUBLES_EACH = 2

export class OperatedCluster {
  readonly #site: Site

  constructor(world: BusyWorld) {
    this.#site = new Site(world)
  }

  /** `troubles`: names from TROUBLES or UNATTENDED; by default chance chooses from the first. */
  async run(troubles?: readonly string[]): Promise<void> {
    const site = this.#site
    const { dice, count, hasFailed, tell } = site.world
    count('operated clusters')
    await restartBeforeNetwork(site)
    await this.#heal()
    for (const name of troubles ?? dice.shuffle(Object.keys(TROUBLES)).slice(0, TROUBLES_EACH)) {
      if (hasFailed()) break
      tell(() => `TROUBLE ${name}`)
      count(`operated clusters: ${name}`)
      await (TROUBLES[name] ?? UNATTENDED[name])?.(site)
      await site.wait(SETTLE_MS)
      await this.#checkTolerance()
      await this.#heal()
      if (!hasFailed()) count('operated clusters: healed')
    }
    for (const machine of [...site.machines, site.spare]) machine.kill('killed')
  }

  /** Takes the most hopeful node at its word. */
  async #checkTolerance(): Promise<void> {
    const site = this.#site
    const { dice, count } = site.world
    const statuses = site.running.flatMap((machine) => site.statusOf(machine) ?? [])
    const tolerated = Math.max(0, ...statuses.map((one) => diagnose(one).toleratedFailures))
    const voters = site.running.filter((one) => site.statusOf(one)?.role !== 'learner')
    const failed = dice.shuffle(voters).slice(0, tolerated)
    if (failed.length === 0) return
    count('operated clusters: a tolerated failure is tried')
    for (const machine of failed) machine.kill(dice.pick(['killed', 'powerCut'] as const))
    const names = failed.map(({ options }) => options.name).join(' and ')
    const what = `status has promised to tolerate ${tolerated}, and no write succeeds without ${names}`
    await site.expectWrite('tolerance', WRITE_MS_MAX, what)
  }

  async #heal(): Promise<void> {
    const site = this.#site
    await site.expect(
      { check: 'remedy', withinMs: HEAL_MS_MAX },
      () => this.#whyUnwell(),
      async () => {
        await site.wait(SETTLE_MS)
        const finding = this.#worstAtSomeNode()
        if (finding !== undefined && !site.world.hasFailed()) await follow(site, finding)
      },
    )
    for (const host of site.network.hosts) delete host.bytesPerSecond
    await site.expectWrite('remedy', WRITE_MS_MAX, 'no write succeeds in a healthy cluster')
    await site.checkWrites()
  }

  #worstAtSomeNode(): Finding | undefined {
    const site = this.#site
    const status = site.statusOf(site.world.dice.pick(site.running))
    const [worst] = status === null ? [] : diagnose(status).findings
    return worst?.severity === 'notice' ? undefined : worst
  }

  #whyUnwell(): string | null {
    const site = this.#site
    for (const machine of site.machines) {
      const status = site.statusOf(machine)
      if (status === null) return `${machine.options.name} does not run`
      const { health, nextFailure, toleratedFailures, findings } = diagnose(status)
      if (health === 'healthy' && toleratedFailures === site.machines.length >> 1) continue
      return `${status.name} is ${health}: ${nextFailure}. ${findings[0]?.problem ?? ''}`
    }
    return null
  }
}
