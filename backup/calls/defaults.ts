/**
 * The default schedule: a backup each night. One a day is kept for two weeks, and one a week for
 * twelve weeks.
 */
export const DEFAULTS = { cron: '0 3 * * *', keep: '1d:14d,7d:84d' } as const
