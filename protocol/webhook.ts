/** The webhook for alerts, as it is stored in the cluster's configuration (protocol/notes.ts). */
import { type Checked, integer, objectOf, text } from '../base/pure/shapes.ts'

export const WEBHOOK_NOTE = 'webhook'

export const isWebhook = objectOf({
  url: (value): value is string =>
    text(2048)(value) && /^https?:\/\//i.test(value) && URL.canParse(value),
  /** A finding must last, or be gone, for this long before it is reported. */
  afterMs: integer(0),
})
export type Webhook = Checked<typeof isWebhook>
