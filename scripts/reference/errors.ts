/** docs/reference/errors.md: every error code by where it occurs, and the exit codes. */
import * as ts from 'typescript/ast'
import { CommandError, EXIT, failureOf } from '../../base/command-error.ts'
import { MEANINGS } from '../../node/gateway/http/wire/problem.ts'
import { ERROR_CODES, errorBody } from '../../protocol/protocol.ts'
import { ERROR_MEANINGS, EXIT_MEANINGS } from './error-codes.ts'
import { code, mismatches, type Page, table } from './markdown.ts'
import type { Source } from './source.ts'

function exitCodeOf(errorCode: string): number {
  return failureOf(new CommandError(errorCode, '')).exitCode
}

function meanings(codes: readonly string[]): string {
  const rows = [...new Set(codes)].sort().map((one) => [code(one), ERROR_MEANINGS[one] ?? ''])
  return table(['code', 'meaning'], rows)
}

/** The values that the property `code` of an error class may have. */
function codesOfClass(source: Source, name: string): string[] {
  return source.nodes
    .filter(ts.isPropertyDeclaration)
    .filter((one) => one.name.getText() === 'code')
    .filter(({ parent }) => ts.isClassDeclaration(parent) && parent.name?.text === name)
    .flatMap((one) => source.stringsOf(one))
}

/** The codes that `fatal` and `#fail` are called with, and those in the event `node.failed`. */
function fatalCodes(source: Source): string[] {
  const given = source.callsOf(/\bfatal$|#fail$/).flatMap(([first]) => source.stringsOf(first))
  const logged = source
    .callsOf(/\blog$/)
    .filter(([, event]) => event?.getText() === "'node.failed'")
    .flatMap(([, , fields]) => source.stringsOf(fields, 'code'))
  return [...given, ...logged]
}

export function errorsPage(source: Source): Page {
  const ofClasses = (...names: string[]) => names.flatMap((name) => codesOfClass(source, name))
  const isOwn = (one: string): boolean => !ERROR_CODES.some((known) => known === one)
  const library = ofClasses('RaftError').filter(isOwn)
  const simulated = ofClasses('SimulatedRequestError').filter(isOwn)
  const start = ofClasses(
    'StartError',
    'StorageError',
    'CertificateError',
    'TopicError',
    'NativeCodeError',
  )
  const fatal = fatalCodes(source)
  const commands = source.callsOf(/^CommandError$/).flatMap(([first]) => source.stringsOf(first))
  const all = [...ERROR_CODES, ...library, ...simulated, ...start, ...fatal, ...commands]
  const known = [...new Set(all)].sort()
  return {
    title: 'Error and exit codes',
    blocks: [
      'Codes are stable and messages are not, so let your program check `code`. `retriable` says that the same call may succeed later. ' +
        '`maybeApplied` says that a write may have taken effect, or may still do so, in spite of the error.',
      '## Errors from a node',
      'The library throws these as a [`RaftError`](library.md#rafterror). [HTTP](http.md) sends them as `application/problem+json`.',
      table(
        ['code', 'HTTP status', 'retriable', 'meaning'],
        ERROR_CODES.map((one) => [
          code(one),
          `${MEANINGS[one].status}`,
          errorBody(one, '').retriable ? 'yes' : 'no',
          ERROR_MEANINGS[one] ?? '',
        ]),
      ),
      '## Errors of the library',
      'A `RaftError` may also have one of these codes.',
      meanings(library),
      'A `SimulatedRequestError` has one of the codes from a node, or:',
      meanings(simulated),
      '## Start errors',
      '`createNode` rejects with these, and `join` prints them and exits. See also [Recovery](../operating/recover.md).',
      meanings(start),
      '## Errors that stop a node',
      'A running node logs the code in the event `node.failed`, and `join` exits with 1. The code is one of the start errors, such as `io` or `removed`, or:',
      meanings(fatal.filter((one) => !start.includes(one))),
      '## Errors of commands',
      'With `--json` a failed command prints `{ code, message, hint, retriable, maybeApplied }` on stdout. ' +
        'The code is one of those above, or:',
      meanings(commands.filter((one) => isOwn(one) && ![...library, ...start].includes(one))),
      '## Exit codes',
      table(
        ['exit code', 'meaning', 'error codes'],
        Object.entries(EXIT).map(([name, exitCode]) => {
          const codes = known.filter((one) => exitCodeOf(one) === exitCode).map(code)
          const shown = exitCode === EXIT.error ? 'all others' : codes.join(', ')
          return [`${exitCode}`, EXIT_MEANINGS[name] ?? '', shown]
        }),
      ),
      '`overloaded` exits with 4 when a node at its `--max-clients` refuses the connection. `lock` and `elect` exit with the code of the command ' +
        'that they ran, or with 128 plus the number of the signal that ended it.',
    ],
    problems: [
      ...mismatches(known, ERROR_MEANINGS, 'ERROR_MEANINGS of scripts/reference/error-codes.ts'),
      ...mismatches(
        Object.keys(EXIT),
        EXIT_MEANINGS,
        'EXIT_MEANINGS of scripts/reference/error-codes.ts',
      ),
    ],
  }
}
