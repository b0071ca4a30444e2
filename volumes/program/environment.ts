/**
 * Carries the program's variables through the shell that starts it. dash drops those whose names
 * are no shell names, such as `spring.datasource.url`.
 */

export const isShellName = (name: string): boolean => /^[a-z_]\w*$/i.test(name)

/** The values travel under other names, and not as arguments, which every user could read. */
export function throughShell(
  command: readonly string[],
  given: NodeJS.ProcessEnv,
): { readonly command: readonly string[]; readonly env: NodeJS.ProcessEnv } {
  const odd = Object.keys(given).filter((name) => !isShellName(name))
  if (odd.length === 0) return { command, env: given }
  const carrier = (at: number): string => `RAFT_P2P_RUN_VALUE_${at}`
  const words = [
    ...odd.map((_, at) => `-u ${carrier(at)}`),
    '--',
    ...odd.map((name, at) => `'${name.replace(/['\\]/g, '\\$&')}='"\${${carrier(at)}}"`),
  ]
  const carried = odd.map((name, at) => [carrier(at), given[name]])
  return {
    // `env` would take a command with `=` in its path for a variable.
    command: ['env', '-S', words.join(' '), 'setpriv', '--', ...command],
    env: { ...given, ...Object.fromEntries(carried) },
  }
}
