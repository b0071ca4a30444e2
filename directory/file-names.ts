/** The names of the entries in a data directory that several modules use. */

export const IDENTITY_FILE = 'identity.json'
/** The folder of the log's segments, in the data directory. */
export const LOG_FOLDER = 'wal'
/**
 * The folders in which `recover` stages a new cluster (reseed-directory.ts). A directory with one of them and without an identity must not be
 * treated as blank, or its node would forget a cluster.
 */
export const RESEEDING_FOLDER = 'reseeding'
export const RESEEDED_FOLDER = 'reseeded'
export const SNAPSHOT_FOLDER = 'snapshots'
/** The chunks of objects. They are never archived, so a node that joins again offers them to its cluster. No program's folder has a dot. */
export const OBJECTS_FOLDER = 'objects.d'
