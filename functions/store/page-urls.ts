/** The addresses at which an app's pages work. */
import type { FunctionRecord } from './record.ts'
import { isServer } from './workerd-bindings.ts'

type App = Pick<FunctionRecord, 'bindings'>

/** The paths of assets and of a server begin at the root, so they are not found below /fn/. */
export function needsRoot({ bindings }: App): boolean {
  return bindings.assets !== null || isServer(bindings.workerd)
}

export function pageUrls(app: App, urls: readonly string[]): readonly string[] {
  return needsRoot(app) ? urls.filter((url) => !url.includes('/fn/')) : urls
}
