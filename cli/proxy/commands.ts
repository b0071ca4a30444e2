/** The declaration of `proxy`. */
import { PROXY_PORTS } from '../../protocol/proxy.ts'
import type { Entry } from '../declaration.ts'
import { CLIENT } from '../flags.ts'

export const PROXY: Entry = {
  usage: 'proxy',
  help: "serve the cluster's S3, apps, APIs and dashboard on 127.0.0.1, from any network",
  notes: [
    'It needs a roaming token, or the topic of a cluster of `join`. Its callers need their own S3 keys or tokens.',
    'As a PORT, 0 takes a free port, and `none` leaves the service out.',
  ],
  flags: {
    'api-port PORT': `for the HTTP and etcd APIs and the dashboard (default: ${PROXY_PORTS.api})`,
    's3-port PORT': `for S3 (default: ${PROXY_PORTS.s3})`,
    'apps-port PORT': `for apps and the programs of \`run\` (default: ${PROXY_PORTS.apps})`,
    ...CLIENT,
  },
  load: async () => (await import('./proxy.ts')).proxy,
}
