/**
 * Escapes control and invisible characters in all text that the page renders, by the rule of the
 * command line. Names come from other users: U+202E would show `a\u{202e}gpj.exe` as "aexe.jpg".
 * It is a hook of the renderer, so that no view can forget it. Only `pre` keeps line breaks.
 */
import { Fragment, options } from 'preact'
import { escapeControls } from '../../base/text/escape.ts'

/** The props that end up as visible text. The style sheet prints `data-head` on a narrow screen. */
const SHOWN_PROPS = ['children', 'aria-label', 'data-head', 'title']

export function escapeRenderedText(): void {
  const next = options.vnode
  options.vnode = (vnode) => {
    if (typeof vnode.type === 'string' || vnode.type === Fragment) {
      const props = vnode.props as Record<string, unknown>
      const kept = vnode.type === 'pre' ? 'layout' : 'none'
      for (const name of SHOWN_PROPS) if (name in props) props[name] = escaped(props[name], kept)
    }
    next?.(vnode)
  }
}

function escaped(shown: unknown, kept: 'layout' | 'none'): unknown {
  if (Array.isArray(shown)) return shown.map((one) => escaped(one, kept))
  return typeof shown === 'string' ? escapeControls(shown, kept) : shown
}
