/**
 * `util.parseArgs`, which workerd and unenv lack. The polyfill @pkgjs/parseargs has no
 * `allowNegative`, and so refuses a `--no-color` that Node accepts.
 */
import process from 'node:process'
import util, { type ParseArgsConfig } from 'node:util'

type Options = NonNullable<ParseArgsConfig['options']>
interface OptionToken {
  readonly kind: 'option'
  name: string
  readonly rawName: string
  readonly index: number
  readonly value: string | undefined
  readonly inlineValue: boolean | undefined
}
type Token =
  | OptionToken
  | { readonly kind: 'positional'; readonly index: number; readonly value: string }
  | { readonly kind: 'option-terminator'; readonly index: number }

function parseArgs(config: ParseArgsConfig = {}): object {
  const { args = process.argv.slice(2), options = {}, strict = true } = config
  const tokens = [...tokensOf(args, options)]
  const positionals = tokens.flatMap((token) => (token.kind === 'positional' ? token.value : []))
  const values = Object.create(null)
  for (const token of tokens) {
    if (token.kind !== 'option') continue
    const isNegated = config.allowNegative && token.value === undefined && /^no-/.test(token.name)
    if (isNegated) token.name = token.name.slice(3)
    const { name, value = !isNegated } = token
    if (strict) check(token, options[name]?.type)
    values[name] = options[name]?.multiple ? [...(values[name] ?? []), value] : value
  }
  if (positionals.length > 0 && !(config.allowPositionals ?? !strict))
    refuse('UNEXPECTED_POSITIONAL', `only options are allowed, but found '${positionals[0]}'`)
  for (const [name, option] of Object.entries(options)) {
    if (option.default !== undefined) values[name] ??= option.default
  }
  return { values, positionals, ...(config.tokens && { tokens }) }
}

function* tokensOf(args: readonly string[], options: Options): Generator<Token> {
  let hasEnded = false
  for (let at = 0; at < args.length; at++) {
    const index = at
    const arg = args[at] as string
    const option = (name: string, rawName: string, inline: string | undefined): Token => {
      const value = inline ?? (options[name]?.type === 'string' ? args[++at] : undefined)
      const inlineValue = value === undefined ? undefined : inline !== undefined
      return { kind: 'option', name, rawName, index, value, inlineValue }
    }
    const [, long, inline] = /^--(.[^=]*)(?:=(.*))?$/s.exec(arg) ?? []
    if (hasEnded || !/^-./.test(arg)) yield { kind: 'positional', index, value: arg }
    else if (long !== undefined) yield option(long, `--${long}`, inline)
    else if (arg === '--') {
      hasEnded = true
      yield { kind: 'option-terminator', index }
    } else {
      for (const [offset, short] of [...arg.slice(1)].entries()) {
        const name = Object.keys(options).find((one) => options[one]?.short === short) ?? short
        const takesRest = options[name]?.type === 'string'
        yield option(name, `-${short}`, (takesRest && arg.slice(offset + 2)) || undefined)
        if (takesRest) break
      }
    }
  }
}

function check({ rawName, value, inlineValue }: OptionToken, type: string | undefined): void {
  if (type === undefined) refuse('UNKNOWN_OPTION', `Unknown option '${rawName}'`)
  if (type === 'boolean' && value !== undefined)
    refuse('INVALID_OPTION_VALUE', `${rawName} takes no value, but has '${value}'`)
  if (type === 'string' && (value === undefined || (!inlineValue && /^-./.test(value))))
    refuse('INVALID_OPTION_VALUE', `${rawName} needs a value, but has none`)
}

function refuse(code: string, text: string): never {
  throw Object.assign(new TypeError(text), { code: `ERR_PARSE_ARGS_${code}` })
}

export function provideParseArgs(): void {
  Object.assign(util, { parseArgs })
}
