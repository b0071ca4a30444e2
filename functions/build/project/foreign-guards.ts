/**
 * Finds the files by which other web servers keep visitors out. None of them has an effect here.
 */

import { basename } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { isPresent, linesOf, projectText } from './project-text.ts'

/** Each pattern matches a line that restricts access. */
const GUARDS: Readonly<Record<string, RegExp>> = {
  '.htaccess':
    /^(AuthType\s+(?!none)|Require\s+(valid-user|user|group|ip|all\s+denied)\b|Deny\s+from\s+all)/i,
  'netlify.toml': /(^|[{,]\s*)["']?(Basic-Auth|Role)["']?\s*=/i,
  'staticwebapp.config.json': /"allowedRoles"(?!.*"anonymous")/,
}
/** The usual templates of `.htaccess` deny only backups and logs in such a section. */
const FOR_SOME_FILES = /<(FilesMatch|Files\s+(~|"?\.ht))[^>]*>.*?<\/Files(Match)?>/gis

const HOW_TO_GUARD =
  'Check visitors in functions/_middleware.js or in a Worker, or leave the files out with .assetsignore. Then remove the line'

/** Throws CommandError if this is such a file, and restricts access. */
export function refuseForeignGuard(path: string): void {
  const name = basename(path)
  if (!Object.hasOwn(GUARDS, name) || !isPresent(path)) return
  const text = projectText(path).replaceAll(FOR_SOME_FILES, (all) => all.replaceAll(/./g, ''))
  const line = linesOf(text, path).find((one) => GUARDS[name]?.test(one.text))
  if (line !== undefined) throw unguarded(line.place, `${name} is not supported`)
}

/** The error never quotes the line, which may hold a password. */
export function unguarded(place: string, why: string): UsageError {
  return new UsageError(
    `${place} restricts access, but ${why}, so the files would be public`,
    HOW_TO_GUARD,
  )
}
