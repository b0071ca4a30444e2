/** The search path for the system's own programs, such as `rm` and `mkfifo`. */
import { delimiter } from 'node:path'

/** Returns PATH with the usual folders at its end, because a service's PATH may lack them. */
export function systemPath(): string {
  return [process.env.PATH, '/usr/bin', '/bin'].filter(Boolean).join(delimiter)
}
