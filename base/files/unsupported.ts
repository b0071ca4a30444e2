/** Some network file systems, such as SMB shares, have no fsync. */
export function unlessUnsupported(error: NodeJS.ErrnoException): void {
  if (!['EINVAL', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(`${error.code}`)) throw error
}
