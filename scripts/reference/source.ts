/**
 * The product's source as the compiler sees it. TypeDoc needs the compiler API of TypeScript 6 or
 * older, so this uses the API of the pinned TypeScript 7, which needs no second compiler.
 */
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as ts from 'typescript/ast'
import {
  API,
  type Checker,
  type Program,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
} from 'typescript/sync'

export const ROOT = fileURLToPath(new URL('../..', import.meta.url))

export function present<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new Error(`the reference cannot find ${what}`)
  return value
}

/** The node and all below it. */
export function descendants(node: ts.Node, found: ts.Node[] = []): ts.Node[] {
  found.push(node)
  node.forEachChild((child) => void descendants(child, found))
  return found
}

/** The strings that a type allows; none for `string`. */
function literalsOf(type: Type | undefined): string[] {
  if (type?.isUnionType()) return type.getTypes().flatMap(literalsOf)
  return type?.isStringLiteralType() ? [type.value] : []
}

/**
 * Empty if the declaration has none. User pages name no source files, so a pointer such as
 * `(pieces.ts)` is left out.
 */
export function docstringOf(node: ts.Node): string {
  const before = node.getSourceFile().text.slice(node.pos, node.getStart())
  // A comment that is followed by an empty line is the header of the file.
  const [, text = ''] = /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n?(?: *\/\/.*\n)* *$/.exec(before) ?? []
  return text
    .replace(/^ *\* ?/gm, '')
    .replace(/\s\([\w/-]+\.ts\)/g, '')
    .trim()
}

export class Source {
  readonly checker: Checker
  readonly #api = new API({ cwd: ROOT })
  readonly #program: Program
  /** Relative to the root. */
  readonly #paths: readonly string[]
  #nodes: readonly ts.Node[] | null = null
  #calls: readonly { readonly text: string; readonly args: ts.Node[] }[] | null = null

  constructor() {
    const config = join(ROOT, 'tsconfig.build.json')
    const snapshot = this.#api.createSnapshot({ openProjects: [config] })
    const project = present(snapshot.getConfiguredProject(config), config)
    this.checker = project.checker
    this.#program = project.program
    this.#paths = project.parsedCommandLine.fileNames.map((path) => relative(ROOT, path))
  }

  file(path: string): ts.SourceFile {
    return present(this.#program.getSourceFile(join(ROOT, path)), path)
  }

  /** Every syntax node of the product. */
  get nodes(): readonly ts.Node[] {
    this.#nodes ??= this.#paths.flatMap((path) => descendants(this.file(path)))
    return this.#nodes
  }

  /** What a file exports, by name, with re-exports followed to their origin. */
  exportsOf(path: string): Map<string, TsSymbol> {
    const module = present(this.checker.getSymbolAtLocation(this.file(path)), path)
    const symbols = this.checker.getExportsOfModule(module)
    return new Map(symbols.map((symbol) => [symbol.name, this.originOf(symbol)]))
  }

  originOf(symbol: TsSymbol): TsSymbol {
    return symbol.flags & SymbolFlags.Alias ? this.checker.getAliasedSymbol(symbol) : symbol
  }

  /** Only those in the product: none for `Promise`. */
  declarationsOf(symbol: TsSymbol): ts.Node[] {
    const own = symbol.declarations.filter(({ path }) => !path.includes('/node_modules/'))
    return own.flatMap((declaration) => declaration.resolve() ?? [])
  }

  /** The arguments of each call, also with `new`, whose callee is written like this. */
  callsOf(callee: RegExp): (readonly ts.Node[])[] {
    this.#calls ??= this.nodes
      .filter((node) => ts.isCallExpression(node) || ts.isNewExpression(node))
      .map((call) => ({ text: call.expression.getText(), args: [...(call.arguments ?? [])] }))
    return this.#calls.filter(({ text }) => callee.test(text)).map(({ args }) => args)
  }

  /**
   * The strings that an expression or a declaration may be, by its type. With `property`: those of
   * that property of it.
   */
  stringsOf(node: ts.Node | undefined, property?: string): string[] {
    if (node === undefined) return []
    if (property !== undefined) {
      const named = descendants(node).filter(
        (one) => ts.isPropertyAssignment(one) || ts.isPropertySignatureDeclaration(one),
      )
      const found = named.filter(({ name }) => name.getText() === property)
      return found.flatMap((one) =>
        this.stringsOf(ts.isPropertyAssignment(one) ? one.initializer : one),
      )
    }
    return ts.isStringLiteral(node) ? [node.text] : literalsOf(this.checker.getTypeAtLocation(node))
  }

  close(): void {
    this.#api.close()
  }
}
