/** The default schedule: each night, and kept daily for two weeks and weekly for twelve. */
export const DEFAULTS = { cron: '0 3 * * *', keep: '1d:14d,7d:84d' } as const
