/**
 * The flags that an action accepts although they do nothing there. Up to version 0.4.0 these
 * actions shared the flags of their command, and scripts may pass them. The table is closed: any
 * other flag that an action does not declare is refused, so that a `--dry-run` is never ignored.
 */

const IGNORED: readonly (readonly [command: string, actions: string, flags: string])[] = [
  ['config', 'get', 'dry-run if-config'],
  ['context', 'list use remove', 'connect topic topic-file bootstrap data token tls-ca'],
  ['functions', 'list rollback start remove set secret unset allow memory', 'follow since'],
  ['layout', 'show', 'dry-run yes'],
  ['members', 'list', 'with revoke replace-keys lose-data dry-run if-config yes'],
  ['members', 'add promote', 'yes'],
  ['points', 'list take', 'yes'],
  ['token', 'rotate', 'role'],
  ['user', 'list show add grant', 'yes'],
]

/** `name` is the command with its action, such as `members list`. */
export function ignoredFlags(name: string): readonly string[] {
  const [command, action = ''] = name.split(' ')
  const row = IGNORED.find(
    ([one, actions]) => one === command && actions.split(' ').includes(action),
  )
  return row?.[2].split(' ') ?? []
}
