/** Fills the gaps of workerd's `node:fs`. */
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import promises, { type FileHandle } from 'node:fs/promises'
import { type Call, define, wrap } from '../patch.ts'
import { Interface } from './readline.ts'

export function completeFiles(mtimeMs: number): void {
  // workerd dates every file 1970. File servers derive ETag and Last-Modified from that, so
  // browsers would keep a file that a deploy has changed.
  const dated = (stats: unknown): unknown =>
    Object(stats).mtimeMs === 0
      ? Object.assign(stats as object, { mtimeMs, mtime: new Date(mtimeMs) })
      : stats
  const datedLater = async (call: Call, args: unknown[]) => dated(await call(...args))
  define(fs, { promises })
  for (const name of ['stat', 'lstat', 'fstat']) {
    wrap(fs, `${name}Sync`, (call, args) => dated(call(...args)))
    wrap(promises, name, datedLater)
    wrap(fs, name, (call, args) => {
      const done = args.pop() as Call
      return call(...args, (error: unknown, stats: unknown) => done(error, dated(stats)))
    })
  }
  const { prototype } = Reflect.get(promises, 'FileHandle')
  wrap(prototype, 'stat', datedLater)
  prototype.readLines = function (this: FileHandle, options?: object): Interface {
    return new Interface(this.createReadStream(options))
  }
  for (const name of ['write', 'writeSync']) wrap(fs, name, writeAsBytes)
  for (const name of ['watch', 'watchFile']) wrap(fs, name, watch)
  define(fs, { unwatchFile() {} })
}

/** workerd takes a string's position for an offset, and refuses the 'utf8' that pino puts there. */
function writeAsBytes(call: Call, args: unknown[]): unknown {
  const [fd, text, position, encoding] = args
  if (typeof text !== 'string') return call(...args)
  const bytes = Buffer.from(text, typeof encoding === 'string' ? (encoding as 'utf8') : 'utf8')
  const done = args.at(-1) as Call
  const written = (error: unknown, count: number): unknown => done(error, count, text)
  return call(fd, bytes, 0, bytes.length, typeof position === 'number' ? position : null, written)
}

/** Only the files in /tmp can change, so a watcher of any other has nothing to report. */
function watch(call: Call, args: unknown[]): unknown {
  if (/^(file:\/\/)?\/tmp(\/|$)/.test(`${args[0]}`)) return call(...args)
  const watcher = new EventEmitter()
  const close = (): void => queueMicrotask(() => watcher.emit('close'))
  return define(watcher, { close, ref: () => watcher, unref: () => watcher })
}
