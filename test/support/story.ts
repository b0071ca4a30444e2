/** Tests that are the steps of one scenario, such as a migration, and so have a fixed order. */

type AddTest = (name: string, run: () => Promise<void>) => void
type AddStep = (name: string, run: () => unknown) => void

/**
 * Returns a function that adds a step as a test. A step that is selected alone first runs the steps
 * before it. No step runs twice, whether it has passed or failed.
 */
export function story(test: AddTest): AddStep {
  const steps: (() => unknown)[] = []
  let next = 0
  return (name, run) => {
    const end = steps.push(run)
    test(name, async () => {
      while (next < end) await steps[next++]?.()
    })
  }
}
