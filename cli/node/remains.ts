/** What `leave` and `service uninstall` say of the secrets and the data that they do not delete. */
import { advice, onMachine, type Text } from '../../base/pure/advice.ts'

/** `topicFile` is the copy of the secret that a service has outside the data directory. */
export function whatStays(data: string, topicFile: string | null): Text[] {
  const places = topicFile === null ? data : `${data} and in ${topicFile}`
  return [
    `The cluster's secret stays in ${places}. Whoever reads it can act as an administrator. The node's keys and files stay too, unencrypted.`,
    advice`Before you give this machine away, delete them once the node has left, and run on another member: ${onMachine('a member', 'token rotate --revoke')}`,
  ]
}
