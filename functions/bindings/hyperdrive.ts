/**
 * A Hyperdrive binding takes its connection string from the secret or setting of the same name. The
 * driver then connects to the database itself, without a pool or cache.
 */
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'

export const HYPERDRIVE = 'Hyperdrive'

export interface Hyperdrive
  extends Readonly<Record<'connectionString' | 'host' | 'user' | 'password' | 'database', string>> {
  readonly port: number
}

type Texts = Readonly<Record<string, string>>

const PORTS: Readonly<Record<string, number>> = {
  'postgres:': 5432,
  'postgresql:': 5432,
  'mysql:': 3306,
}

/** Returns null unless the text is a URL of Postgres or MySQL. */
export function hyperdriveOf(connectionString: string): Hyperdrive | null {
  try {
    const { protocol, hostname, port, username, password, pathname } = new URL(connectionString)
    if (PORTS[protocol] === undefined || hostname === '') return null
    return {
      connectionString,
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || PORTS[protocol]),
      user: decodeURIComponent(username),
      password: decodeURIComponent(password),
      database: decodeURIComponent(pathname.slice(1)),
    }
  } catch {
    return null
  }
}

/** Returns the bindings that have their connection string, by name. */
export function hyperdrivesOf({
  bindings,
  settings,
  secrets,
}: Readonly<{
  bindings: { readonly unavailable?: Texts }
  settings: Texts
  secrets: Texts
}>): Record<string, Hyperdrive> {
  const entries = Object.entries(bindings.unavailable ?? {}).map(([name, product]) => [
    name,
    product === HYPERDRIVE ? hyperdriveOf(secrets[name] ?? settings[name] ?? '') : null,
  ])
  return Object.fromEntries(entries.filter(([, one]) => one !== null))
}

export function missingStringText(binding: string, name = '<name>'): Text {
  return advice`env.${binding} needs its connection string as a secret: ${onCluster(`functions secret ${name} ${binding}`)} < FILE`
}
