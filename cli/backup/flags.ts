/** The flags that name a backup, which `backup` and `undo --from` share. */
import type { Flags } from '../flags.ts'

export const KEY: Flags = {
  'key-file FILE': 'the file with the key of the backups',
  'no-encryption': 'the backups are not encrypted',
}
export const AT: Flags = {
  'at WHEN': "a backup's number, a time, or a duration before now (default: the newest)",
}
export const TAKE_OVER: Flags = {
  'take-over': 'continue the backups of the cluster that this one replaces',
}
