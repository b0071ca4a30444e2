/**
 * workerd keeps the index of a function's alarms in a database of its own, outside the folder of
 * its objects. The node stores that database like one more object, so that it is fenced, repaired,
 * merged and undone as they are (docs/internals/workerd.md).
 */

/** workerd asks for the index below this prefix. */
const ASKED_PREFIX = 'v1/system/'
export const SYSTEM_PREFIX = 'v1/do/system/'
/** A drill must not run the alarms of the restored cluster, so it begins an index of its own. */
const DRILL_SYSTEM_PREFIX = 'v1/do/drill/'

export const ALARM_INDEX_ID = 'alarms'
/**
 * The workerd of 0.7.0 keeps a file `NODE/TIME/NAMESPACE/ID/NUMBER` here for each alarm instead.
 */
export const ALARM_FILES_PREFIX = 'v1/alarms/'

export function systemPrefixOf(isDrill: boolean): string {
  return isDrill ? DRILL_SYSTEM_PREFIX : SYSTEM_PREFIX
}

export function alarmIndexIn(systemPrefix = SYSTEM_PREFIX): string {
  return `${systemPrefix}${ALARM_INDEX_ID}/`
}

export function storedKeyOf(asked: string, systemPrefix: string): string {
  return withPrefix(asked, ASKED_PREFIX, systemPrefix)
}

export function askedKeyOf(stored: string, systemPrefix: string): string {
  return withPrefix(stored, systemPrefix, ASKED_PREFIX)
}

function withPrefix(key: string, from: string, to: string): string {
  return key.startsWith(from) ? to + key.slice(from.length) : key
}
