/**
 * How a node is run, and so how it is started again. A node keeps this in its data directory for
 * the commands of its machine, and tells the other members, because nobody can ask it when it is
 * down. Every hint that starts a node comes from `startAdvice`. Pure.
 */
import { advice, afterSudo, locally, onMachine, type Text } from '../base/pure/advice.ts'
import { objectOf, optional, type Shape, text } from '../base/pure/shapes.ts'

export interface Launch {
  /**
   * What runs the node: `join` or `start` by hand, `system-service` or `user-service` of systemd,
   * `compose`, `docker`, `podman`, another `container`, or a `program` that embeds it. Later
   * versions may add words.
   */
  readonly by: string
  /** What starts raft-p2p in a shell of that machine, such as `npx raft-p2p`. */
  readonly program?: string | undefined
  /**
   * The name of its container, or of its systemd unit unless `service install` wrote that unit.
   */
  readonly name?: string | undefined
  /** The user whose systemd runs a `user-service`. */
  readonly user?: string | undefined
}

/** How a member that is out of reach was run, according to its last report. */
export interface LastLaunch extends Launch {
  /** The member's id. */
  readonly memberId: number
  /** Its data directory. */
  readonly directory: string
}

export const LAUNCH_CHARS_MAX = 300

export const isLaunch = objectOf<Launch>({
  by: text(32),
  program: optional(text(LAUNCH_CHARS_MAX)),
  name: optional(text(LAUNCH_CHARS_MAX)),
  user: optional(text(LAUNCH_CHARS_MAX)),
})

/**
 * A launch may come from another machine, and its fields end up in shell commands. So they must
 * match these patterns.
 */
const isWord: Shape<string> = (value): value is string => /^\w[\w.@-]*$/.test(`${value ?? ''}`)
const PROGRAM =
  /^((npx|bunx|bun|node|pnpm|yarn|deno run|docker compose exec)( [\w~./@:+#-]+)+|[\w~./@+-]*raft-p2p)$/

export function runsInContainer({ by }: Launch): boolean {
  return ['compose', 'docker', 'podman', 'container'].includes(by)
}

/** Returns a command for the machine of that node, as it is typed there. */
export function commandThere({ program = '' }: Launch, words: string): Text {
  return PROGRAM.test(program) ? `${program} ${words}` : onMachine('its machine', words)
}

export interface StartAdvice {
  /** The words that follow "start the node as before" in a hint. They may be empty. */
  readonly how: string
  readonly command: Text | null
}

/** `dataFlag` is quoted for a shell. With `isHere`, the hint is for the reader's own machine. */
export function startAdvice(launch: Launch, dataFlag: string, isHere = false): StartAdvice {
  const { by, name, user } = launch
  const own = (words: string, here = locally): Text =>
    isHere ? here(words) : commandThere(launch, words)
  switch (by) {
    case 'join':
      return { how: '', command: own(`start --as-before ${dataFlag}`) }
    case 'start':
      return { how: '', command: own(`start ${dataFlag}`) }
    case 'system-service': {
      const words = isWord(name) ? `systemctl restart ${name}` : own('service restart', afterSudo)
      return { how: '', command: advice`sudo ${words}` }
    }
    case 'user-service':
      return {
        how: isWord(user) && !isHere ? `, as the user ${user}` : '',
        command: isWord(name) ? `systemctl --user restart ${name}` : own('service restart'),
      }
    case 'compose':
    case 'docker':
    case 'podman':
    case 'container': {
      // Unlike `docker start`, `restart` also works on a container that idles or hangs.
      if (isWord(name))
        return { how: '', command: `${by === 'podman' ? by : 'docker'} restart ${name}` }
      return {
        how: ', in its container',
        command: by === 'compose' ? 'docker compose start' : null,
      }
    }
    case 'program':
      return { how: ', with the program that embeds it', command: null }
    default:
      return { how: '', command: null }
  }
}
