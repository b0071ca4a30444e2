/**
 * A *service worker* is a script in the older format of Workers. It has no modules, so it cannot
 * have the bindings that the module inside/extension.ts makes by wrapping other, *inner* bindings.
 * So its script gets the inner bindings, and wraps them itself.
 */

import { ALLOWED_EXTENSION } from './allowed.ts'
import type { Struct } from './capnp.ts'
import { EXTENSION } from './env.ts'
import { insideCode } from './services.ts'

/**
 * Returns the worker's script and bindings. The added code stands at the end, so that stack traces
 * keep their lines.
 */
export function serviceWorkerOf(script: string, env: readonly Struct[]): Struct {
  const steps = ['extension.logUncaughtErrors()']
  const bindings = env.flatMap((binding): Struct[] => {
    const { moduleName, entrypoint, innerBindings } = (binding.wrapped ?? {}) as Struct
    if (moduleName === ALLOWED_EXTENSION)
      throw new Error(
        'a function must be an ES module to reach its own machine, but this is a service worker',
      )
    if (moduleName !== EXTENSION) return [binding]
    const inner = innerBindings as readonly Struct[]
    const nameOf = ({ name }: Struct): string => `${binding.name} ${name}`
    const fields = inner.map((one) => `${one.name}: globalThis[${JSON.stringify(nameOf(one))}]`)
    steps.push(
      `globalThis[${JSON.stringify(binding.name)}] ??= extension.${entrypoint}({ ${fields} })`,
    )
    return inner.map((one) => ({ ...one, name: nameOf(one) }))
  })
  const called = script.replace(/^(#!.*\n)?(\s*["']use strict["'])?/, '$&;raftP2pBindings();')
  const setUp = ['function raftP2pBindings() {', insideCode('extension-script'), ...steps, '}']
  return { serviceWorkerScript: [called, ...setUp].join('\n'), bindings }
}
