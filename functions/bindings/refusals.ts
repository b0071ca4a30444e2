/** Explains, on both engines, why the cluster has refused a call of a function's `env.kv`. */
import { onCluster, plain } from '../../base/pure/advice.ts'
import { RaftError } from '../../protocol/errors.ts'
import { ownPrefixOf, userOf } from '../workerd/account.ts'

const KEY_CHARS_MAX = 200
/** An enclosing `lock` rejects with the error of its work, and must not explain it again. */
const explained = new WeakSet<RaftError>()

/**
 * Returns an error that names the key, the function's user and the command that grants more. Any
 * other error than a refusal is returned as it is. `target` is the call's first argument.
 */
export function withGrantAdvice(error: unknown, name: string, target: unknown): unknown {
  if (!(error instanceof RaftError) || error.code !== 'unauthorised' || explained.has(error))
    return error
  const key = typeof target === 'object' ? (Object(target).key ?? Object(target).prefix) : target
  const called =
    typeof key === 'string'
      ? ` The call was for ${JSON.stringify(key.slice(0, KEY_CHARS_MAX))}.`
      : ''
  const advice = `This function may use keys and lock names under ${ownPrefixOf(name)}. For others: ${plain(onCluster(`user grant ${userOf(name)} --write PREFIX`))}`
  const advised = new RaftError({ ...error, message: `${error.message}.${called} ${advice}` })
  explained.add(advised)
  return advised
}
