/**
 * Loaded into a process before its program (`node --import`): the signal SIGUSR2 starts a profile
 * of its processor time, the next one writes it into the folder PROFILE_DIR. JavaScript, because
 * the processes that are measured run without a compiler.
 */
import { writeFileSync } from 'node:fs'
import { Session } from 'node:inspector'
import { join } from 'node:path'

const session = new Session()
let isRunning = false

process.on('SIGUSR2', () => {
  isRunning = !isRunning
  if (isRunning) {
    session.connect()
    session.post('Profiler.enable')
    session.post('Profiler.start')
    return
  }
  session.post('Profiler.stop', (_error, { profile }) => {
    const path = join(process.env.PROFILE_DIR, `${process.pid}.cpuprofile`)
    writeFileSync(path, JSON.stringify(profile))
    session.disconnect()
  })
})
