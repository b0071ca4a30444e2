/** Makes the Compose file that one start of a project runs. Pure. */

import { posix } from 'node:path'
import { START_MS_MAX } from '../../volumes/health.ts'
import {
  type Description,
  escaped,
  type Model,
  type Mount,
  mayBeTemplate,
  type Resource,
  type Service,
  setAt,
  unescaped,
  variablesIn,
} from '../description.ts'
import { dataPathOf, isRelative, writtenPathOf } from '../places.ts'

export interface Surroundings {
  /** The project's name in Docker. */
  readonly owner: string
  readonly labels: Readonly<Record<string, string>>
  /** It differs between starts. */
  readonly id: string
  /** The folders of the mounted volume, and of the version's files. */
  readonly volume: string
  readonly files: string
  /** Returns where containers find this path. */
  readonly pin: (path: string) => string
  /** By service. `volumes` are those that the image declares. */
  readonly images: Readonly<
    Record<string, { readonly tag: string; readonly volumes: readonly string[] }>
  >
  /** Gives each health check long for its first success, as a database needs for its recovery. */
  readonly isPatient: boolean
  /** The settings and secrets. */
  readonly variables: Readonly<Record<string, string>>
}

/** The supervisor reads the output of the containers, which this driver keeps in bounded files. */
const LOGGING = { driver: 'local', options: { 'max-size': '5m', 'max-file': '2' } }

export function composeFileOf(
  { model: given, templates, withEnvFile }: Description,
  around: Surroundings,
): object {
  const model = structuredClone(given)
  for (const { at, value } of templates) if (mayBeTemplate(at)) setAt(model, at, value)
  const { labels, pin, variables } = around
  const sourceOf = (source: string): string => {
    if (!isRelative(source)) return source
    const written = writtenPathOf(model, source)
    return escaped(
      pin(
        written
          ? posix.join(around.volume, written)
          : posix.resolve(around.files, unescaped(source)),
      ),
    )
  }
  // Docker fills only a named volume with the files that its image has there.
  const volumes: Record<string, Resource> = {}
  const mountOf = (service: string, mount: Mount): Mount => {
    if (mount.type === 'bind')
      return isRelative(mount.source)
        ? { ...mount, source: sourceOf(`${mount.source}`), bind: { create_host_path: false } }
        : mount
    if (mount.type !== 'volume') return mount
    const path = dataPathOf(model, service, mount)
    const key =
      path === null
        ? `memory-${mount.source}`
        : `data-${posix.basename(pin(posix.join(around.volume, path)))}`
    const options =
      path === null
        ? model.volumes?.[`${mount.source}`]?.driver_opts
        : { type: 'none', o: 'bind', device: escaped(pin(posix.join(around.volume, path))) }
    volumes[key] = { name: `${around.id}.${key}`, labels, driver_opts: { ...options } }
    return { ...mount, source: key }
  }
  const named = new Set([
    ...variablesIn(templates),
    ...Object.values(model.services).flatMap(({ environment = {} }) => Object.keys(environment)),
    ...[model.secrets, model.configs].flatMap((all) =>
      Object.values(all ?? {}).map((one) => one.environment),
    ),
  ])
  const serviceOf = (name: string, service: Service): Service => {
    const {
      container_name: alias,
      ports: _,
      deploy,
      environment = {},
      volumes: mounts = [],
      networks,
      ...rest
    } = service
    const { tag = '', volumes: declared = [] } = around.images[name] ?? {}
    const covered = [
      ...targetsOf(model, name),
      ...[service.tmpfs ?? []].flat().map((one) => `${one}`.replace(/:.*/, '')),
    ]
    const anonymous = declared
      .filter((target) => !covered.some((one) => posix.relative(one, target) === ''))
      .map((target): Mount => ({ type: 'volume', target: escaped(target) }))
    const given = Object.entries(variables).filter(
      ([key]) => Object.hasOwn(environment, key) || !named.has(key) || withEnvFile.includes(name),
    )
    const { resources, replicas } = (deploy ?? {}) as Record<string, unknown>
    return {
      ...rest,
      image: tag,
      restart: 'no',
      logging: LOGGING,
      ...(around.isPatient &&
        !service.healthcheck?.disable && {
          healthcheck: { ...service.healthcheck, start_period: `${START_MS_MAX}ms` },
        }),
      deploy: { resources, replicas },
      labels: { ...(service.labels as object), ...labels },
      environment: {
        ...environment,
        ...Object.fromEntries(given.map(([key, value]) => [key, escaped(value)])),
      },
      volumes: [...mounts, ...anonymous].map((one) => mountOf(name, one)),
      // A container's name is the same for all projects of a machine, so it becomes an alias.
      ...(networks && {
        networks: mapped(networks, (one) => ({
          ...one,
          aliases: [...(one?.aliases ?? []), ...(alias ? [`${alias}`] : [])],
        })),
      }),
    }
  }
  const withFile = ({ name: _, ...one }: Resource): Resource =>
    one.file === undefined ? one : { ...one, file: sourceOf(one.file) }
  return {
    name: around.owner,
    services: mapped(model.services, (one, name) => serviceOf(name, one)),
    volumes,
    networks: mapped(model.networks, ({ name: _, ...one }) => ({ ...one, labels })),
    secrets: mapped(model.secrets, withFile),
    configs: mapped(model.configs, withFile),
  }
}

/** Quotes by the rules of Compose for `--env-file`. */
export function envFileOf(variables: Readonly<Record<string, string>>): string {
  const quoted = (value: string): string =>
    value
      .replace(/["\\$]/g, '\\$&')
      .replaceAll('\n', '\\n')
      .replaceAll('\r', '\\r')
  return Object.entries(variables)
    .filter(([name]) => /^(?!COMPOSE_|DOCKER_)[a-z_]\w*$/i.test(name))
    .map(([name, value]) => `${name}="${quoted(value)}"\n`)
    .join('')
}

function targetsOf({ services }: Model, name: string, seen: readonly string[] = []): string[] {
  const { volumes = [], volumes_from: others = [] } = (!seen.includes(name) && services[name]) || {}
  const inherited = (others as string[]).flatMap((one) =>
    targetsOf({ name, services }, one.replace(/:.*/, ''), [...seen, name]),
  )
  return [...volumes.map(({ target }) => unescaped(target)), ...inherited]
}

function mapped<From, To>(
  all: Readonly<Record<string, From>> | undefined,
  change: (one: From, name: string) => To,
): Record<string, To> {
  return Object.fromEntries(
    Object.entries(all ?? {}).map(([name, one]) => [name, change(one, name)]),
  )
}
