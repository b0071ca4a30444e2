/** The admin operations with which commands read and change their notes (protocol/notes.ts). */
import { objectOf, optional, text } from '../../base/pure/shapes.ts'
import { DOMAIN_NOTE } from '../../protocol/domains.ts'
import {
  NOTE_CHARS_MAX,
  NOTE_GET_OPERATION,
  NOTE_SET_OPERATION,
  NOTES_LEVEL,
  RESTART_NOTE,
  REVOKED_LINKS_NOTE,
} from '../../protocol/notes.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { WEBHOOK_NOTE } from '../../protocol/webhook.ts'
import type { Runtime } from '../runtime/runtime.ts'

/** The notes of backups are left out: they hold the keys of the target. */
function isName(name: unknown): name is string {
  return (
    typeof name === 'string' &&
    (name.startsWith(DOMAIN_NOTE) ||
      [WEBHOOK_NOTE, RESTART_NOTE, REVOKED_LINKS_NOTE].includes(name))
  )
}
const isRead = objectOf({ name: isName })
const isChange = objectOf({
  name: isName,
  text: text(NOTE_CHARS_MAX),
  ifText: optional(text(NOTE_CHARS_MAX)),
})

/** Returns null for an operation that is not about notes. */
export function runNoteOperation(
  runtime: Runtime,
  name: string,
  args: unknown,
): Promise<unknown> | null {
  if (name !== NOTE_GET_OPERATION && name !== NOTE_SET_OPERATION) return null
  if (runtime.status().featureLevel < NOTES_LEVEL)
    return refused(
      'unsupported',
      `this needs a cluster at feature level ${NOTES_LEVEL}: start or upgrade all members first`,
    )
  if (name === NOTE_GET_OPERATION && isRead(args))
    return Promise.resolve({ text: runtime.notes[args.name] ?? '' })
  if (isChange(args)) return runtime.setNote(isChange.pick(args)).then(() => ({}))
  return refused(
    'bad-request',
    `a note needs a known name, and a text of at most ${NOTE_CHARS_MAX} characters`,
  )
}

export function refused(code: 'unsupported' | 'bad-request', message: string): Promise<never> {
  return Promise.reject(Object.assign(new Error(message), errorBody(code, message)))
}
