/**
 * Where the data of each mount lies. The volume of a project has these folders:
 *
 *   volumes/NAME/             a named volume
 *   mounts/PATH               a relative mount that some service may write to
 *   services/SERVICE/TARGET/  an anonymous volume, or one that an image declares
 *
 * The other relative mounts belong to the version.
 */
import { posix } from 'node:path'
import { type Model, type Mount, unescaped } from './description.ts'

export const isRelative = (source = ''): boolean => source.startsWith('./')

export const isWithin = (path: string, folder: string): boolean =>
  !/^\.\.(\/|$)/.test(posix.relative(posix.join('/', folder), posix.join('/', path)))

export function mountsOf({ services }: Model): (readonly [service: string, mount: Mount])[] {
  return Object.entries(services).flatMap(([name, { volumes = [] }]) =>
    volumes.map((mount) => [name, mount] as const),
  )
}

/** Returns the path in the volume, or null for a mount that is not stored there. */
export function dataPathOf(model: Model, service: string, mount: Mount): string | null {
  const { type, source, target } = mount
  if (type === 'volume' && !source)
    return `services/${service}/${encodeURIComponent(posix.resolve('/', unescaped(target)))}`
  if (type === 'volume')
    return model.volumes?.[`${source}`]?.driver_opts?.type === 'tmpfs' ? null : `volumes/${source}`
  return type === 'bind' ? writtenPathOf(model, `${source}`) : null
}

/** A read-only mount must show what another service writes there. */
export function writtenPathOf(model: Model, source: string): string | null {
  const covers = ([, one]: readonly [string, Mount]): boolean =>
    one.type === 'bind' &&
    !one.read_only &&
    isRelative(one.source) &&
    isWithin(source, `${one.source}`)
  if (!isRelative(source) || !mountsOf(model).some(covers)) return null
  return posix.resolve('/mounts', unescaped(source)).slice(1)
}

/** Returns the relative sources of mounts, secrets and configs. */
export function relativeSourcesOf(model: Model): string[] {
  const binds = mountsOf(model).map(([, { type, source }]) => (type === 'bind' ? source : ''))
  const files = [model.secrets, model.configs].flatMap((all) => Object.values(all ?? {}))
  return [...new Set([...binds, ...files.map(({ file }) => file)])].filter((one): one is string =>
    isRelative(one),
  )
}
