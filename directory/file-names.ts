/** The names of the entries in a data directory that several modules use. */

export const IDENTITY_FILE = 'identity.json'
/** The folder of the log's segments, in the data directory. */
export const LOG_FOLDER = 'wal'
/**
 * The folders in which `recover` stages a new cluster (reseed-directory.ts). A directory with one
 * of them and without an identity must not be treated as blank, or its node would forget a cluster.
 */
export const RESEEDING_FOLDER = 'reseeding'
export const RESEEDED_FOLDER = 'reseeded'
export const SNAPSHOT_FOLDER = 'snapshots'
/**
 * The folder of the objects' chunks. It is never archived, so a node that joins again offers the
 * chunks to its cluster. The dot in its name prevents a clash with the folders that an embedding
 * program keeps in the data directory, whose names may not have one.
 */
export const OBJECTS_FOLDER = 'objects.d'
/**
 * The file with what the node knows of its disk for chunks. Like the chunks, it is never archived.
 */
export const OBJECTS_NOTES_FILE = 'objects.json'
/**
 * The folder of workerd's working files, which last only as long as their process, and of the
 * functions' logs, which outlast it.
 */
export const FUNCTIONS_FOLDER = 'functions.d'
/**
 * The file with the invitation that other machines join with. A restore writes it, and `rejoin`
 * puts one into its archive.
 */
export const INVITATION_FILE = 'cluster.invitation'
/** Marks the directory of a test restore, which `backup restore --drill` has made. */
export const DRILL_FILE = 'drill.txt'
/** How the node was last run. It is never archived, since the next node is run the same way. */
export const LAUNCH_FILE = 'launch.json'
export const TOPIC_FILE = 'topic'
/** Where a supervisor keeps the projects of its machine, outside any data directory. */
export const PROJECTS_FOLDER = '/var/lib/raft-p2p-projects'
