/** A module imports the style sheets that it needs; build.ts gathers them into the page. */
declare module '*.css'
