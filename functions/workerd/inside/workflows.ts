/**
 * Runs inside workerd. It is workerd's Workflows service, with a shorter watchdog. Only its alarm
 * wakes a Workflow whose instance was lost, and during a step the engine sets that ten minutes
 * ahead.
 */
import { Engine as Bundled, type Storage } from 'workerd-workflows'

export { default, WorkflowBinding } from 'workerd-workflows'

const WATCH_MS = 5000
/** In these states user code may be running. */
const BUSY = ['queued', 'running', 'waitingForPause', 'rollingBack']

export class Engine extends Bundled {
  /**
   * The engine's own methods are private, so this intercepts its writes. An early alarm is
   * harmless.
   */
  constructor(ctx: { readonly storage: Storage }, env: unknown) {
    super(ctx, env)
    const { storage } = ctx
    const { kv } = storage
    const [setAlarm, put] = [storage.setAlarm.bind(storage), kv.put.bind(kv)]
    const isBusy = (): boolean => BUSY.includes(kv.get('meta')?.status ?? '')
    let alarmMs = Number.POSITIVE_INFINITY
    storage.setAlarm = (atMs) => {
      alarmMs = isBusy() ? Math.min(atMs, Date.now() + WATCH_MS) : atMs
      return setAlarm(alarmMs)
    }
    // When an event ends a wait, the engine keeps the alarm of that wait.
    kv.put = (key, value) => {
      put(key, value)
      if (key === 'meta' && isBusy() && alarmMs > Date.now() + WATCH_MS)
        void storage.setAlarm(alarmMs)
    }
  }
}
