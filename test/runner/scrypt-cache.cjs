/**
 * Preloaded into the nodes and commands of process tests. Each of them would spend 0.4 s on scrypt
 * for the key of a backup or a topic, so the processes of a run share the results. Only the first
 * call with the same arguments computes. The cheaper hashes of passwords are left alone.
 */
const crypto = require('node:crypto')
const { readFileSync, renameSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')

const COST_MIN = 2 ** 15
const folder = process.env.TEST_SCRYPT_CACHE
const { scrypt } = crypto

crypto.scrypt = (...args) => {
  const [secret, salt, length, options, done] = args
  if (folder === undefined || !(options?.N >= COST_MIN)) return scrypt(...args)
  const call = JSON.stringify([Buffer.from(secret), Buffer.from(salt), length, options])
  const file = join(folder, crypto.createHash('sha256').update(call).digest('hex'))
  try {
    setImmediate(done, null, readFileSync(file))
  } catch {
    scrypt(secret, salt, length, options, (error, key) => {
      if (error === null) share(file, key)
      done(error, key)
    })
  }
}

function share(file, key) {
  try {
    const unfinished = `${file}.${crypto.randomUUID()}`
    writeFileSync(unfinished, key)
    renameSync(unfinished, file)
  } catch {
    // A process of another user, or in other mounts, computes the key each time.
  }
}
