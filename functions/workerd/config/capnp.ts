/** Writes the configuration with which a workerd process starts, in Cap'n Proto's text format. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A field that is undefined is left out. */
export interface Struct {
  readonly [field: string]: Value | undefined
}
type Value = string | number | boolean | Uint8Array | Struct | readonly Value[]

/**
 * Only such text is written as a literal. Any other goes into a file of its own, so nothing needs
 * to be escaped.
 */
const PLAIN = /^[\w ./:@=-]{0,200}$/

/** Writes the configuration into an empty folder, and returns the path of its main file. */
export function writeConfig(folder: string, config: Struct): string {
  let files = 0
  const textOf = (value: Value): string => {
    if (typeof value === 'string' && PLAIN.test(value)) return `"${value}"`
    if (typeof value === 'string' || value instanceof Uint8Array) {
      writeFileSync(join(folder, `${++files}`), value)
      return `embed "${files}"`
    }
    if (typeof value !== 'object') return `${value}`
    if (Array.isArray(value)) return `[${value.map(textOf).join(',\n')}]`
    const fields = Object.entries(value).flatMap(([name, one]) =>
      one === undefined ? [] : `${name} = ${textOf(one)}`,
    )
    return `(${fields.join(', ')})`
  }
  const path = join(folder, 'config.capnp')
  writeFileSync(
    path,
    `using Workerd = import "/workerd/workerd.capnp";\nconst config :Workerd.Config = ${textOf(config)};\n`,
  )
  return path
}
