/** Runs commands of the product in a shell, for pipes, redirections and limits. */
import {
  type Exit,
  Running,
  type RuntimeName,
  runtimeCommand,
} from '../../support/process/harness.ts'

export interface ShellOptions {
  readonly cwd: string
  /** Data directory of the node that the commands go to. */
  readonly data?: string
  readonly runtime?: RuntimeName
  /** stdin, stdout and stderr are one terminal, whose screen comes as `stdout`. */
  readonly onTerminal?: boolean
}

/** In `script`, `$R` is the executable. A pipeline fails if any part does. */
export function startShell(script: string, options: ShellOptions): Running {
  const { cwd, data = '', runtime = 'node', onTerminal = false } = options
  const env = {
    R: runtimeCommand(runtime).join(' '),
    RAFT_P2P_DATA: data,
    SCRIPT: script,
    TERM: 'xterm',
  }
  const command = onTerminal
    ? [
        'script',
        '--quiet',
        '--return',
        '--command',
        'exec bash -o pipefail -c "$SCRIPT"',
        '/dev/null',
      ]
    : ['bash', '-o', 'pipefail', '-c', script]
  return new Running({ command, cwd, env, stdin: onTerminal })
}

export async function shell(
  script: string,
  options: ShellOptions,
): Promise<Exit & { readonly stdout: string; readonly stderr: string }> {
  const running = startShell(script, options)
  return { ...(await running.ended()), stdout: running.stdout, stderr: running.stderr }
}

/** The stdout of a script that must succeed. */
export async function output(script: string, options: ShellOptions): Promise<string> {
  const { code, stdout, stderr } = await shell(script, options)
  if (code !== 0) throw new Error(`${script}: exit code ${code}\n${stdout}\n${stderr}`)
  return stdout
}
