/**
 * Finds the topic in what a person wrote or pasted: in quotes, after a comment, in an assignment or
 * in JSON. A topic is either generated (a random key with a checksum) or a phrase. Almost any text
 * is a valid phrase, so a misread topic would silently be another cluster: what is damaged or
 * ambiguous is refused. No error message quotes the text.
 */

import { failureOf } from '../../base/command-error.ts'
import { advice, joined, onCluster, onMachine } from '../../base/pure/advice.ts'
import { decodeText } from '../../base/text/decode.ts'
import { INPUT_BYTES_MAX } from '../../base/text/read.ts'
import { type ParsedTopic, parseTopic, TOPIC_PREFIX, TopicError, WRONG_TOPIC } from './topic.ts'

export interface WrittenTopic {
  /** The input as it was written, decoded to a string. Like the other fields, it is a secret. */
  readonly text: string
  /** The topic in the grammar of `parseTopic`, or why there is none. */
  readonly meant: string | TopicError
  /**
   * The input taken literally as a phrase, which is how version 0.1.0 reads it, so a cluster may
   * exist under that phrase. It is null when the literal input is not a valid phrase, or is the
   * same topic as `meant`.
   */
  readonly former: string | null
}

export const FORMER_WARNING = joined([
  'this cluster was formed by version 0.1.0, which took the topic as it is written, with any quotes, comments or damage, for a phrase. ',
  advice`Keep it as it is, and add machines with: ${onCluster('invite')}`,
])

/**
 * The prefix that marks a literal, percent-encoded phrase. It is unambiguous, because `parseTopic`
 * refuses a phrase that begins with it.
 */
const LITERAL = `${TOPIC_PREFIX}phrase:`
const INVITE_END = String.raw`\.[0-9a-f]{32}(?:\.i[0-9a-f]{32})?`
const TOKEN = new RegExp(`${LITERAL}[\\w%.-]+|${TOPIC_PREFIX}[a-z0-9]{58}(?:${INVITE_END})?`, 'gi')
/**
 * Matches the invite (a topic plus a cluster id) of a phrase that ends in a quote or other non-word
 * character. Such a phrase is taken as it is.
 */
const INVITE_OF_PHRASE = new RegExp(String.raw`[^\p{L}\p{N}]${INVITE_END}$`, 'u')

/**
 * Matches invisible characters, the NUL and U+FFFD that result from reading UTF-16 as UTF-8, and
 * the DOS end-of-file mark.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are meant.
const INVISIBLE = /[\p{Default_Ignorable_Code_Point}\0\x1a\ufffd]/gu
/**
 * The invisible characters that are removed from a phrase. Joiners and variation selectors stay,
 * because they are part of words and emoji.
 */
const INVISIBLE_IN_PHRASE = /[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/g
const COMMENT = /^\s*(#|\/\/|;|```)/
const LABEL = /(topic|invite|join)[^\p{L}\p{N}]*$/iu
const WORDS = /[\p{L}\p{N}]/u
const QUOTED = /^(?:"([^"]+)"|'([^']+)'|\u201c([^\u201d]+)\u201d|\u2018([^\u2019]+)\u2019)$/
const ASSIGNED = /^[ \t]*(?:export |set |\$env:)?RAFT_P2P_TOPIC[ \t]*[=:](.*)$/gm
const IN_JSON = /^\{\s*"topic"\s*:\s*("(?:[^"\\]|\\.)*")[\s,]*\}$/
const PLACEHOLDER = /^(\$\{.*\}|\$\(.*\)|\$[A-Z_]+|%[A-Z0-9_]+%|<topic>)$/
const PATH = /^(\.{1,2}|~|\/(etc|home|run|srv|tmp|var))\/|^\S+\.(txt|json)$/

/**
 * Interprets the input as a topic. Bytes are taken for the content of a file, in which white space
 * around a phrase is ignored.
 */
export function writtenTopic(given: string | Uint8Array, source = 'the topic'): WrittenTopic {
  let text = ''
  let meant: WrittenTopic['meant']
  try {
    text = typeof given === 'string' ? given : decodeText(given, source).trim()
    meant = topicIn(text)
    parseTopic(meant)
  } catch (error) {
    meant = new TopicError(failureOf(error).message)
  }
  const literal = typeof given === 'string' ? given : new TextDecoder().decode(given).trim()
  const phrase = parsed(literal)
  const isOther =
    phrase?.isPhrase && (typeof meant !== 'string' || parseTopic(meant).text !== phrase.text)
  return { text, meant, former: isOther ? literal : null }
}

/** Returns the topic, or throws the TopicError that says why there is none. */
export function meantTopic({ meant }: WrittenTopic): string {
  if (typeof meant === 'string') return meant
  throw meant
}

/**
 * Connects with the intended topic. If that is damaged or the nodes reject it, tries the phrase
 * that 0.1.0 reads from the same input. If the nodes reject both, it throws the first error, which
 * is a TopicError for a damaged topic.
 */
export async function underEitherReading<T>(
  written: WrittenTopic,
  connect: (topic: string) => Promise<T>,
): Promise<T> {
  const { meant, former } = written
  let first: unknown
  try {
    return await connect(meantTopic(written))
  } catch (error) {
    if (former === null || (error !== meant && !isWrongTopic(error))) throw error
    first = error
  }
  return connect(former).catch((error: Error) => {
    if (isWrongTopic(error)) throw first
    // The TopicError is only appended to the connection error, because a cluster with the 0.1.0
    // phrase may exist and merely be down.
    if (first === meant) error.message += `. Besides, ${(meant as TopicError).message}`
    throw error
  })
}

export function isWrongTopic(error: unknown): boolean {
  return error instanceof Error && error.message.includes(WRONG_TOPIC)
}

/**
 * Returns a spelling of the topic or invite that a flag, a file and an environment variable all
 * parse back unchanged.
 */
export function spelledTopic(topic: string): string {
  if (writtenTopic(topic).meant === topic && !/\p{C}/u.test(topic)) return topic
  const escaped = (char: string): string => `%${char.charCodeAt(0).toString(16)}`
  return LITERAL + encodeURIComponent(topic).replaceAll(/[!'()*~]/g, escaped)
}

export function fileNameError(): TopicError {
  return new TopicError(
    `the topic is the name of a file: read the file with --topic-file FILE. ${AS_PHRASE}`,
  )
}

const AS_PHRASE = `If it is meant as a phrase, put ${LITERAL} before it`

function topicIn(text: string): string {
  if (text.length > INPUT_BYTES_MAX.topic) {
    throw new TopicError(`the topic has more than ${INPUT_BYTES_MAX.topic} bytes`)
  }
  const visible = text.replaceAll(INVISIBLE, '').normalize('NFKC')
  // White space within a generated topic is ignored, because a mail or a terminal may have wrapped
  // the line.
  const joined = visible.replaceAll(/\s/g, '')
  if (isGenerated(joined)) return joined
  const isLiteral = visible.includes(LITERAL)
  if (!isLiteral && INVITE_OF_PHRASE.test(text.trim()) && parsed(text.trim())) return text.trim()
  const token = tokenIn(visible)
  if (token !== null) return token.startsWith(LITERAL) ? literalIn(token) : token
  const phrase = phraseIn(contentOf(text))
  // For a damaged topic that has the right prefix, `parseTopic` gives the better message.
  if (!phrase.toLowerCase().startsWith(TOPIC_PREFIX)) refuseDamaged(visible)
  refuseMistakes(phrase)
  return phrase
}

/**
 * Returns the one generated topic or literal phrase outside of comments, or null when there is
 * none. Throws if it is damaged or ambiguous.
 */
function tokenIn(text: string): string | null {
  const found = new Set<string>()
  for (const line of text.split(/[\r\n]/).filter((one) => !COMMENT.test(one))) {
    for (const { 0: token, index } of line.matchAll(TOKEN)) {
      const before = line.slice(0, index)
      const after = line.slice(index + token.length)
      if (/^[\p{L}\p{N}._-]/u.test(after)) throw damaged('characters follow its end')
      const isAlone = !WORDS.test(before + after.replace(/\s(#|\/\/).*/, ''))
      // Other words on the line are refused, except a label such as `topic:`. The author of
      // `staging:<topic>` may mean a separate cluster.
      if (!isAlone && !LABEL.test(before)) {
        throw new TopicError(`the topic stands among other words: give it alone. ${AS_PHRASE}`)
      }
      found.add(token.startsWith(LITERAL) ? token : token.toLowerCase())
    }
  }
  if (found.size > 1) throw new TopicError(`there are ${found.size} different topics: give one`)
  return [...found][0] ?? null
}

function literalIn(token: string): string {
  try {
    return decodeURIComponent(token.slice(LITERAL.length))
  } catch {
    throw damaged(`what follows ${LITERAL} is not percent-encoded`)
  }
}

/** Strips comments and empty lines. Spaces around a bare phrase are significant. */
function contentOf(text: string): string {
  const all = text.replaceAll(INVISIBLE_IN_PHRASE, '').split(/\r\n|[\r\n]/)
  const filled = all.length === 1 ? all : all.filter((line) => line.trim() !== '')
  const lines = filled.filter((line) => !COMMENT.test(line))
  // If every line looks like a comment, they are all kept, because a phrase may begin with #.
  return (lines.length === 0 ? filled : lines).join('\n')
}

function phraseIn(rest: string): string {
  const json = IN_JSON.exec(rest.trim())?.[1]
  if (json !== undefined) return JSON.parse(json) as string
  const assigned = new Set([...rest.matchAll(ASSIGNED)].map(([, value = '']) => value.trim()))
  if (assigned.size > 1) throw new TopicError('RAFT_P2P_TOPIC is assigned twice: give one topic')
  const [value = rest] = assigned
  return QUOTED.exec(value.trim())?.slice(1).join('') ?? value
}

function refuseDamaged(text: string): void {
  const words = text.match(/[a-z0-9]+/gi) ?? []
  if (words.some(isGenerated))
    throw new TopicError(
      'the topic is commented out: remove the comment mark, such as #, before it',
    )
  // Up to three adjacent words are joined, because a line break or a stray character may have split
  // a generated topic.
  const runs = words.flatMap((_, at) =>
    [1, 2, 3].map((count) => words.slice(at, at + count).join('')),
  )
  if (runs.some(resemblesGenerated)) {
    throw damaged(`it is not ${TOPIC_PREFIX} and 58 characters with their checksum`)
  }
}

function refuseMistakes(phrase: string): void {
  if (/[^\P{Cc}\t\n]|\ufffd/u.test(phrase)) throw damaged('it has bytes that are not text')
  if (PLACEHOLDER.test(phrase)) {
    throw new TopicError(
      `the topic is a variable or placeholder that was not filled in. ${AS_PHRASE}`,
    )
  }
  if (PATH.test(phrase)) throw fileNameError()
}

/**
 * Whether a word looks like a damaged generated topic. It must not match random passwords: hex,
 * base64, or the 52 z-base-32 characters of a Hypercore key.
 */
function resemblesGenerated(word: string): boolean {
  if (word.length < 20) return false
  const lower = word.toLowerCase()
  const body = word.slice(TOPIC_PREFIX.length + 1)
  const isZBase32 = /^[13-9a-km-uw-z]+$|^[13-9A-KM-UW-Z]+$/.test(body)
  if (lower.startsWith(TOPIC_PREFIX)) return isZBase32 || word.length >= 45
  if (isGenerated(TOPIC_PREFIX + lower.slice(-58))) return true
  const isNear = word.length >= 45 && word.length <= 64 && !/^.{51}[yo]$/.test(lower)
  return isNear && isZBase32 && new Set(body).size > 16
}

function damaged(cause: string): TopicError {
  return new TopicError(
    advice`the topic is damaged: ${cause}. Copy it again, or get an invite from a member: ${onMachine('a member', 'invite')}`,
  )
}

function isGenerated(text: string): boolean {
  return /^rp1\w{58}/i.test(text) && parsed(text)?.isPhrase === false
}

function parsed(text: string): ParsedTopic | null {
  try {
    return parseTopic(text)
  } catch {
    return null
  }
}
