/**
 * The settings of a backup target: its retention, its cron expression and its limit on upload
 * bandwidth. They are stored on the target, so that they outlast the schedule, the cluster and a
 * change of the target's path.
 */
import { CommandError } from '../base/command-error.ts'
import { decodeJson, encodeJson } from '../base/json.ts'
import { parseRetention, RETENTION_RULE, type Tier } from '../base/retention.ts'
import { noteValue } from '../protocol/notes.ts'
import { DamagedFileError, damageIn } from './damage.ts'
import { copiesOf, PATHS, type Repository } from './repository.ts'
import { BACKUP_NOTES, isSchedule, isSettings, type Settings } from './schedule.ts'

/** Returns null for a target that has no settings. Throws `bad-file` if they are damaged. */
export async function settingsOn(repository: Repository): Promise<Settings | null> {
  const found = await repository.read(PATHS.settings).then(decodeJson, damageIn)
  if (found instanceof DamagedFileError && found.fault === 'missing')
    return settingsInBackup(repository)
  if (isSettings(found)) return isSettings.pick(found)
  throw new CommandError(
    'bad-file',
    `the retention that is stored in ${repository.location} is damaged, so --keep is required`,
  )
}

/**
 * Reads the settings from the schedule in the state of the last scheduled backup. This is for a
 * target whose schedule has written no settings file.
 */
async function settingsInBackup(repository: Repository): Promise<Settings | null> {
  const all = await repository.backups(await repository.names())
  const backup = all.findLast(({ tickMs }) => tickMs !== undefined)
  if (backup === undefined) return null
  const state = repository.stateOf(backup)
  const record = await state.configuration()
  const schedule = noteValue(record?.access?.notes?.[BACKUP_NOTES.schedule] ?? '', isSchedule)
  return schedule && isSettings.pick(schedule)
}

export async function storeSettings(repository: Repository, settings: Settings): Promise<void> {
  const bytes = encodeJson(isSettings.pick(settings))
  for (const path of copiesOf(PATHS.settings)) {
    const stored = await repository.readOne(path).catch(() => null)
    if (!stored?.equals(bytes)) await repository.write(path, bytes)
  }
}

export function tiersOf(keep: string): Tier[] {
  const tiers = parseRetention(keep)
  if (tiers === null) throw new Error(`"keep" must be ${RETENTION_RULE}, but is ${keep}`)
  return tiers
}
