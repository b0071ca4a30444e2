/** The commands for Compose projects. They are deployed and changed like apps. */
import { PROJECTS_FOLDER } from '../../directory/file-names.ts'
import type { CommandSpec } from '../declaration.ts'
import { CLIENT } from '../flags.ts'

export const ALLOW_HELP =
  'let projects have privileged, devices, host-network, docker-socket, or these paths of the machine'

export const PROJECT_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'exec <name> [command...]',
    help: 'run a command beside the program of a project or of `run`, with its volume',
    forms: { 'exec <name> -- <command> <args...>': 'it ends with the exit code of that command' },
    notes: [
      'For a project it works from any machine. For `run` it works on the primary, as the user of `run`.',
    ],
    flags: {
      'service NAME': "the project's service (default: the one with the first port)",
      'user USER': "the user in the container (default: the service's)",
      ...CLIENT,
    },
    examples: ['exec gitea --user git -- gitea admin user list'],
    load: async () => (await import('./exec.ts')).exec,
  },
  {
    usage: 'supervise',
    help: "run the deployed Compose projects on this machine's Docker, as `service install --containers` does",
    notes: ['It needs root. Whoever administers the cluster can then start containers here.'],
    flags: {
      'allow WHAT,...': ALLOW_HELP,
      'folder DIR': `where the copies of the volumes are kept (default: ${PROJECTS_FOLDER})`,
      ...CLIENT,
    },
    load: async () => (await import('./supervise.ts')).supervise,
  },
]
