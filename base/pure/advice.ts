/**
 * Text that advises commands. Each command is kept as data, with the place where it runs, so that a
 * front end can complete it without searching prose, which may quote the user's data.
 *
 *     advice`See which members are missing with: ${onCluster('status')}`
 *
 * | front end                     | shows the command as             |
 * |-------------------------------|----------------------------------|
 * | a program, HTTP, the log      | raft-p2p status                  |
 * | a command with --context prod | raft-p2p status --context prod   |
 * | the shell                     | STATUS                           |
 */

export const PLACES = ['cluster', 'member', 'node', 'machine', 'local', 'sudo'] as const

export interface Command {
  /** What follows the program's name, quoted for a shell. */
  readonly words: string
  /**
   * Where the command must be run. The functions from `onCluster` to `afterSudo` explain the
   * values.
   */
  readonly on: (typeof PLACES)[number]
  /** If `on` is `machine`: that machine's name, or a description such as "a member". */
  readonly machine?: string
}

export type Part = string | Command

/**
 * Text with commands in it. At run time it is an object. The type also claims to be a symbol,
 * because the compiler then refuses it in an untagged template and beside `+`, where its commands
 * would silently become prose.
 */
export type Advice = symbol & { readonly parts: readonly Part[] }

export type Text = string | Advice

class Parts {
  readonly parts: readonly Part[]

  constructor(parts: readonly Part[]) {
    this.parts = parts
  }

  toString(): string {
    return plain(this as unknown as Advice)
  }

  toJSON(): string {
    return this.toString()
  }
}

export function adviceOf(parts: readonly Part[]): Advice {
  return new Parts(parts.filter((part) => part !== '')) as unknown as Advice
}

export function isAdvice(value: unknown): value is Advice {
  return value instanceof Parts
}

export function partsOf(text: Text): readonly Part[] {
  return typeof text === 'string' ? [text] : text.parts
}

/** The tag of a template that contains commands, or other advice. */
export function advice(prose: TemplateStringsArray, ...values: readonly unknown[]): Advice {
  const rest = values.flatMap((value, index) => [
    ...(isAdvice(value) ? value.parts : [String(value)]),
    prose[index + 1] ?? '',
  ])
  return adviceOf([prose[0] ?? '', ...rest])
}

/**
 * A command for the cluster that the user is working with. It is shown with the flags that selected
 * that cluster, such as `--context`.
 */
export function onCluster(words: string): Advice {
  return adviceOf([{ words, on: 'cluster' }])
}

/**
 * Like `onCluster`, for a command that needs the cluster's topic, which a client machine may not
 * have. It is shown with the caller's flags, unless those include a context or a token.
 */
export function onMember(words: string): Advice {
  return adviceOf([{ words, on: 'member' }])
}

/** A command for the node that gives the advice. It gets `--data` where the directory is known. */
export function onNode(words: string): Advice {
  return adviceOf([{ words, on: 'node' }])
}

/** A command for another machine, where the caller's flags would be wrong. */
export function onMachine(machine: string, words: string): Advice {
  return adviceOf([{ words, on: 'machine', machine }])
}

/** A command that needs no cluster, or names its own with a flag such as `--data`. */
export function locally(words: string): Advice {
  return adviceOf([{ words, on: 'local' }])
}

/**
 * Like `locally`, for a command that follows `sudo`, which looks for the program on another PATH.
 */
export function afterSudo(words: string): Advice {
  return adviceOf([{ words, on: 'sudo' }])
}

export function commandsIn(text: Text): Command[] {
  return partsOf(text).filter((part) => typeof part !== 'string')
}

export function plainCommand({ words }: Command): string {
  return `raft-p2p ${words}`
}

export function render(text: Text, show: (command: Command) => string): string {
  if (typeof text === 'string') return text
  return text.parts.map((part) => (typeof part === 'string' ? part : show(part))).join('')
}

export function plain(text: Text): string {
  return render(text, plainCommand)
}

/** Joins texts and keeps their commands. `Array.join` would turn the commands into prose. */
export function joined(texts: readonly Text[], separator = ''): Text {
  if (!texts.some(isAdvice)) return texts.join(separator)
  return adviceOf(texts.flatMap((text, index) => [index === 0 ? '' : separator, ...partsOf(text)]))
}

/** Applies `change` to each piece of prose, and to the words of each command. */
export function mapText(text: Text, change: (piece: string) => string): Text {
  if (typeof text === 'string') return change(text)
  return adviceOf(
    text.parts.map((part) =>
      typeof part === 'string' ? change(part) : { ...part, words: change(part.words) },
    ),
  )
}

/** Removes a final full stop, so that the sentence can go on. */
export function withoutStop(text: Text): Text {
  if (typeof text === 'string') return text.replace(/\.$/, '')
  const last = text.parts.at(-1)
  if (typeof last !== 'string') return text
  return adviceOf([...text.parts.slice(0, -1), last.replace(/\.$/, '')])
}

/**
 * The property under which an object keeps the original advice of the fields that were turned into
 * strings. It is a symbol, so JSON leaves it out.
 */
const KEPT = Symbol('advice')

type Fields = Readonly<Record<string, unknown>>
type PlainValue<Value> = Value extends Advice ? string : Value
type Plain<Given> = { [Name in keyof Given]: PlainValue<Given[Name]> }

/**
 * Returns `fields` with strings in the place of advice, because programs expect strings in a
 * finding or an error. `textIn` gets the advice back, also from a copy that was made by spreading.
 */
export function plainFields<const Given extends Fields>(fields: Given): Plain<Given> {
  const advised = Object.entries(fields).filter(([, value]) => isAdvice(value))
  if (advised.length === 0) return fields as Plain<Given>
  const strings = Object.fromEntries(advised.map(([name, value]) => [name, String(value)]))
  return { ...fields, ...strings, [KEPT]: fields } as Plain<Given>
}

/** Keeps the advice of an error's fields for `textIn`, without showing it in a stack trace. */
export function keepAdvice<Failure extends Error>(error: Failure, fields: Fields): Failure {
  if (!Object.values(fields).some(isAdvice)) return error
  const value = { ...(error as { [KEPT]?: Fields })[KEPT], ...fields }
  return Object.defineProperty(error, KEPT, { value, configurable: true })
}

/** Returns a field as the advice that it was made from, unless it has been replaced since. */
export function textIn<Holder extends object, Name extends keyof Holder & string>(
  holder: Holder,
  name: Name,
): Holder[Name] | Advice {
  const kept = (holder as { [KEPT]?: Fields })[KEPT]?.[name]
  return isAdvice(kept) && plain(kept) === holder[name] ? kept : holder[name]
}

/** Returns the message of a thrown value with its commands, to be quoted in another text. */
export function messageIn(error: unknown): Text {
  return error instanceof Error ? textIn(error, 'message') : String(error)
}
