/**
 * A chart of two lines over time. The legend shows their newest values, or those under the pointer.
 */
import 'uplot/dist/uPlot.min.css'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import Plot from 'uplot'
import { numberText } from './elements.tsx'
import type { Point } from './rates.ts'
import { wallMsOf } from './steady-clock.ts'

export interface Line {
  readonly label: string
  readonly field: keyof Point
}

const HEIGHT = 130
const SPAN_SECONDS_MIN = 30

export function Chart({ lines, points }: { lines: readonly Line[]; points: readonly Point[] }) {
  const frame = useRef<HTMLDivElement>(null)
  const plot = useRef<Plot | null>(null)
  const [pointedAt, setPointedAt] = useState<number | null>(null)
  useLayoutEffect(() => {
    const element = frame.current as HTMLElement
    const hooks = { setCursor: [({ cursor }: Plot) => setPointedAt(cursor.idx ?? null)] }
    const made = new Plot({ ...optionsFor(element), hooks }, [[], [], []], element)
    const sizes = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: HEIGHT }),
    )
    sizes.observe(element)
    plot.current = made
    return () => {
      sizes.disconnect()
      made.destroy()
    }
  }, [])
  useLayoutEffect(() => {
    const columns = lines.map(({ field }) => points.map((point) => point[field]))
    plot.current?.setData([points.map(({ atMs }) => wallMsOf(atMs) / 1000), ...columns])
  }, [lines, points])
  return (
    <div ref={frame} class="chart">
      <p class="row small">
        {lines.map(({ label, field }) => (
          <span key={label} class="legend">
            {label} <b>{numberText(points.at(pointedAt ?? -1)?.[field] ?? null)}</b>
          </span>
        ))}
      </p>
    </div>
  )
}

/**
 * A canvas cannot use CSS variables, so each redraw reads its colours from the computed style of
 * DOM elements.
 */
function optionsFor(frame: HTMLElement): Plot.Options {
  const style = getComputedStyle(frame)
  const axis = {
    stroke: () => style.color,
    font: `11px ${style.fontFamily}`,
    ticks: { show: false },
  }
  const lines = [...frame.querySelectorAll('.legend')].map((legend, at): Plot.Series => {
    const stroke = () => getComputedStyle(legend).color
    // Points are drawn too, because a single write in a quiet cluster has no neighbour to draw a
    // line to.
    const points = { show: true, size: 3, width: 0, fill: stroke }
    return { stroke, width: 1.5, dash: at === 0 ? [] : [4, 3], points }
  })
  const clock = (seconds: number) => new Date(seconds * 1000).toLocaleTimeString('en-GB')
  return {
    width: frame.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: {
      x: { range: (_, first, last) => [Math.min(first, last - SPAN_SECONDS_MIN), last] },
      y: { range: (_, __, highest) => [0, 1.1 * (highest || 1)] },
    },
    axes: [
      { ...axis, size: 22, space: 80, grid: { show: false }, values: (_, all) => all.map(clock) },
      { ...axis, size: 46, space: 24, grid: { stroke: () => style.borderTopColor, width: 1 } },
    ],
    series: [{}, ...lines],
  }
}
