/** What a project's configuration adds to `env`. This runs in the function's process. */
import type { Client } from '../../../client/client.ts'
import type { Bindings } from '../record.ts'

export interface Bound {
  /** Settings and secrets of the same name take precedence. */
  readonly env: Readonly<Record<string, unknown>>
  /** Answers with a static asset, or calls `app`. Null: there are no assets. */
  readonly route:
    | ((request: Request, app: () => Response | Promise<Response>) => Promise<Response>)
    | null
}

/** `name`: of the function. */
export async function bind(_name: string, { vars }: Bindings, _db: Client | null): Promise<Bound> {
  return { env: vars, route: null }
}
