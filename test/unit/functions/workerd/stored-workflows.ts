/**
 * The code of the Workflows in stored-workflows.json. That file has the keys which workerd's
 * bundled engine stored for each of them on a node of 0.5.0, when the node was killed. Never change
 * the steps here, or that file.
 */
import type { Code } from './workflow-world.ts'

/** `world.did` notes a text. `hold` never resolved on the recorded node. */
export function codeOf(id: string, hold: () => Promise<void>): Code {
  return async (step, world) => {
    const event = () => step.waitForEvent('wait', { type: 'go' })
    const undoable = (name: string, before?: () => unknown) =>
      step.do(name, async () => name, {
        async rollback({ output, error }: { output: string; error: Error }) {
          await world.did(`undo ${output} ${error.message}`)
          await before?.()
        },
      })
    const first = await step.do('first', () => world.did('first').then(() => 'result'))
    const middles: Record<string, () => unknown> = {
      waits: event,
      paused: event,
      early: () => step.do('busy', hold).then(event),
      sleeps: () => step.sleep('sleep', '1 hour'),
      busy: () => step.do('busy', { retries: { limit: 0, delay: 1 } }, hold),
      retries: () =>
        step.do('again', { retries: { limit: 1, delay: '1 hour' } }, async ({ attempt = 0 }) => {
          if (attempt < 2) throw new Error('early')
        }),
      async loops() {
        while (!(await Promise.race([event(), step.sleep('tick', 2000)])));
      },
      async listens() {
        let heard: unknown
        const job = (async () => await step.sleep('job', '1 day'))()
        await step.do('begin', async () => 1)
        void (async () => {
          heard = await event()
        })()
        await Promise.race([job, step.sleep('short', 500)])
        while (!heard) await step.sleep('poll', 2000)
      },
      async undoes() {
        for (const name of 'abc') await undoable(name, name === 'b' ? hold : undefined)
        throw new Error('broken')
      },
      ended() {},
    }
    await middles[id]?.()
    return step.do('last', () => world.did('last').then(() => first))
  }
}
