/** Parses the flags that `deploy` and `dev` share. */
import { hostNameIn } from '../../functions/build/names.ts'
import type { Kind } from '../../functions/build/project/recognise.ts'
import type { Engine } from '../../functions/store/workerd-bindings.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'

export function engineOfFlag(invocation: Invocation): Engine | null {
  const text = textFlag(invocation, 'engine')
  if (text === null || text === 'workerd' || text === 'built-in') return text
  throw new UsageError(`--engine takes workerd or built-in, not "${text}"`)
}

export function kindOfFlag(invocation: Invocation, kinds = 'site or server'): Kind | null {
  const text = textFlag(invocation, 'kind')
  if (text === null || text === 'site' || text === 'server') return text
  throw new UsageError(`--kind takes ${kinds}, not "${text}"`)
}

export function hostsOfFlag(text: string): string[] {
  const names = text.split(',').map((one) => {
    const name = hostNameIn(one.trim())
    if (name !== null) return name
    throw new UsageError(
      `--host takes names such as app.example.com, without a port or *, not "${one}"`,
    )
  })
  return [...new Set(names)]
}

export function portOfFlag(text: string, lowest: 0 | 1): number {
  if (/^\d+$/.test(text) && Number(text) >= lowest && Number(text) <= 65_535) return Number(text)
  throw new UsageError(`--port takes a number from ${lowest} to 65535, not "${text}"`)
}
