/** All generated pages of docs/reference/. */
import { adminPage } from './admin.ts'
import { commandsPage } from './commands.ts'
import { configurationPage } from './configuration.ts'
import { errorsPage } from './errors.ts'
import { libraryPage } from './library.ts'
import type { Page } from './markdown.ts'
import { monitoringPage } from './monitoring.ts'
import { Source } from './source.ts'

/** By path from the root. */
export function referencePages(): Readonly<Record<string, Page>> {
  const source = new Source()
  try {
    return {
      'docs/reference/library.md': libraryPage(source),
      'docs/reference/admin.md': adminPage(),
      'docs/reference/commands.md': commandsPage(source),
      'docs/reference/configuration.md': configurationPage(source),
      'docs/reference/errors.md': errorsPage(source),
      'docs/reference/monitoring.md': monitoringPage(source),
    }
  } finally {
    source.close()
  }
}
