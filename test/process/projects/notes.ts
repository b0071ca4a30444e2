/** A small image that starts as the official ones do: as root, with `chown`, and then as a user. */
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { writeFiles } from '../../support/project-files.ts'
import { type Lab, type Machine, rootWith } from './lab.ts'

const SCRIPTS = {
  start: `#!/bin/sh
mkdir -p /uploads && chown -R app:app /data /state /uploads
rm -f /tmp/log; mkfifo -m 666 /tmp/log; cat <>/tmp/log &
httpd -f -u app:app -h /www &
trap 'exit 0' TERM
wait $!`,
  /** It runs the line that its query has in hex. */
  'www/cgi-bin/sh': `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
sh -c "$(echo "$QUERY_STRING" | xxd -r -p)" 2>&1`,
}

/** `programs` are copied into it, with their libraries. */
export function notesImage(lab: Lab, ...programs: string[]): Promise<string> {
  const files = { ...SCRIPTS, 'www/index.html': 'notes', 'data/of-image': 'image\n' }
  const root = writeFiles(rootWith(...programs), files)
  for (const name of Object.keys(SCRIPTS)) chmodSync(join(root, name), 0o755)
  return lab.push('notes:1', root, ['CMD ["/start"]', 'VOLUME /state', 'ENV PATH=/bin'])
}

/** Runs a line of the shell in the project that this machine serves at the port. */
export function inNotes(machine: Machine, port: number, line: string): Promise<string> {
  return machine.get(port, `/cgi-bin/sh?${Buffer.from(line).toHex()}`)
}
