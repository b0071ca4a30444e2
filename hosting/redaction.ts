/** Cleans what a program prints before it is logged. */

export type Secrets = Readonly<Record<string, string>>

/**
 * Shorter lines of a secret are not redacted: a secret in JSON has lines such as `}`, which other
 * output has too.
 */
const HIDDEN_CHARS_MIN = 4
/** Matches ANSI colour codes, which loggers for Workers write regardless of `NO_COLOR`. */
const COLOURS = new RegExp(`${'\x1b'}\\[[\\d;]*m`, 'g')

/** Returns a function that removes colours and these secrets from a text. */
export function redactorOf(secrets: Secrets): (text: string) => string {
  const lines = Object.values(secrets)
    .flatMap((secret) => secret.split(/[\r\n]/).map((line) => line.trim()))
    .filter((line) => line.length >= HIDDEN_CHARS_MIN)
    .sort((a, b) => b.length - a.length)
  return (text) =>
    lines.reduce((rest, secret) => rest.replaceAll(secret, '[secret]'), text.replace(COLOURS, ''))
}
