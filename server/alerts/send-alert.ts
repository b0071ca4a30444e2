/** Posts an alert to the webhook, in a form that Slack, Discord and ntfy all understand. */

export interface Alert {
  readonly state: 'firing' | 'resolved' | 'test'
  readonly kind: string
  readonly severity: string
  readonly members: readonly string[]
  readonly clusterId: string | null
  readonly title: string
  readonly message: string
}

const ANSWER_MS_MAX = 10_000
/**
 * The length limit of a message. The push service ntfy takes 4,096 bytes, and a character has up to
 * three.
 */
const MESSAGE_CHARS_MAX = 1300
/** Discord refuses a longer `content`. */
const CONTENT_CHARS_MAX = 2000

/**
 * Slack shows the field `text`, and Discord `content`, as Markdown. ntfy fills the templates in the
 * headers from the same JSON. An error names only the host, because the rest of the URL is a
 * secret.
 */
export async function sendAlert(address: string, alert: Alert): Promise<void> {
  const { origin, host, pathname, search, username, password } = new URL(address)
  const message = alert.message.slice(0, MESSAGE_CHARS_MAX)
  const text = `${alert.title}\n${message}`
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
  const content = `${alert.title}\n${message}`
    .replace(/[\\*_~`|<[]/g, '\\$&')
    .slice(0, CONTENT_CHARS_MAX)
    .replace(/\p{Surrogate}/gu, '')
  const login = `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, code) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  )
  const answer = await fetch(origin + pathname + search, {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      'x-template': 'yes',
      'x-title': '{{.title}}',
      'x-message': '{{.message}}',
      'x-priority': alert.severity === 'critical' ? 'high' : 'default',
      ...(login !== ':' && { authorization: `Basic ${btoa(login)}` }),
    },
    body: JSON.stringify({ ...alert, message, text, content, allowed_mentions: { parse: [] } }),
    // Redirects are not followed, because `fetch` would then send a GET without the message.
    redirect: 'manual',
    signal: AbortSignal.timeout(ANSWER_MS_MAX),
  }).catch((error) => {
    const code = [error.cause?.code, error.code, error.name].find((one) => typeof one === 'string')
    throw new Error(`the webhook at ${host} cannot be reached (${code})`)
  })
  await answer.body?.cancel()
  if (!answer.ok)
    throw new Error(
      `the webhook at ${host} must answer with a status of 2xx, but sent ${answer.status}`,
    )
}
