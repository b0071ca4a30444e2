/** Shows the progress and the failures of uploads, and asks before one replaces a file. */
import { sizeText } from '../../diagnosis/diagnosis.ts'
import { Card, Confirmation, Problem } from './elements.tsx'
import type { UploadQueue } from './upload-queue.ts'

const LISTED_MAX = 10

export function Uploads({ queue }: { queue: UploadQueue }) {
  const { files, bytes, sentBytes, stored, skipped, key } = queue.progress.value
  const failures = queue.failures.value
  const question = queue.question.value
  const isBusy = queue.pending.value > 0
  if (files === 0) return null
  return (
    <div class="uploads">
      <Card title="Uploads" aside={isBusy && `${sizeText(sentBytes)} of ${sizeText(bytes)}`}>
        {isBusy && <progress aria-label="Bytes sent" value={sentBytes} max={bytes || 1} />}
        <div class="row">
          <p class="grow" role="status">
            {stored} of {files} stored{skipped > 0 && `, ${skipped} skipped`}
            {failures.length > 0 && `, ${failures.length} failed`}
            {isBusy && <span class="muted"> {key}</span>}
          </p>
          {!isBusy && failures.length > 0 && (
            <button type="button" onClick={() => queue.add(failures)}>
              Try again
            </button>
          )}
          <button type="button" onClick={() => (isBusy ? queue.cancel() : queue.clear())}>
            {isBusy ? 'Stop' : 'Dismiss'}
          </button>
        </div>
        {abridged(failures, (one) => `${one.key} – ${one.text}`).map((text) => (
          <Problem key={text} text={text} />
        ))}
        {question !== null && (
          <Confirmation
            title="Replace existing files?"
            verb="Replace"
            other={
              <button type="button" onClick={() => question.answer('skip')}>
                Skip them
              </button>
            }
            onConfirm={() => question.answer('replace')}
            onClose={() => question.answer('cancel')}
          >
            <ul>
              {abridged(question.keys, String).map((text) => (
                <li key={text}>{text}</li>
              ))}
            </ul>
          </Confirmation>
        )}
      </Card>
    </div>
  )
}

function abridged<T>(all: readonly T[], textOf: (one: T) => string): string[] {
  const more = all.length - LISTED_MAX
  return [...all.slice(0, LISTED_MAX).map(textOf), ...(more > 0 ? [`and ${more} more`] : [])]
}
