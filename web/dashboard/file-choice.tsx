/** Takes the files and folders that the user drops on the page, or picks. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Problem } from './elements.tsx'
import { problemOf } from './hooks.ts'

interface Chosen {
  /** The file's name, after those of its folders within the choice. */
  readonly path: string
  readonly file: File
}

export function FileChoice({ onChoose }: { onChoose: (chosen: readonly Chosen[]) => void }) {
  const [isOver, setOver] = useState(false)
  const [problem, setProblem] = useState<string | null>(null)
  const take = (chosen: readonly Chosen[]): void => {
    setProblem(chosen.length === 0 ? 'There is no file in it. Empty folders are not stored.' : null)
    if (chosen.length > 0) onChoose(chosen)
  }
  useLayoutEffect(() => {
    const listen = ({ type, dataTransfer }: DragEvent): void => {
      if (!dataTransfer?.types.includes('Files')) return
      setOver(type === 'dragover')
      if (type === 'drop')
        droppedFiles(dataTransfer).then(take, (error) =>
          setProblem(`Nothing was uploaded, because a file cannot be read: ${problemOf(error)}`),
        )
    }
    const ended = new AbortController()
    for (const type of ['dragover', 'dragleave', 'drop'] as const)
      addEventListener(type, listen, { signal: ended.signal })
    return () => ended.abort()
  })
  return (
    <>
      <div class="row drop" data-over={isOver}>
        <span class="grow muted">Drop files or folders here</span>
        <Picker isFolder={false} take={take} />
        <Picker isFolder take={take} />
      </div>
      <Problem text={problem} />
    </>
  )
}

function Picker({ isFolder, take }: { isFolder: boolean; take: (chosen: Chosen[]) => void }) {
  const input = useRef<HTMLInputElement>(null)
  return (
    <>
      <button type="button" onClick={() => input.current?.click()}>
        {isFolder ? 'Upload a folder' : 'Upload files'}
      </button>
      <input
        ref={input}
        type="file"
        hidden
        multiple
        {...{ webkitdirectory: isFolder }}
        onChange={({ currentTarget }) => {
          const files = [...(currentTarget.files ?? [])]
          take(files.map((file) => ({ path: file.webkitRelativePath || file.name, file })))
          // Reset the input, or picking the same files again would fire no change event.
          currentTarget.value = ''
        }}
      />
    </>
  )
}

async function droppedFiles({ items }: DataTransfer): Promise<Chosen[]> {
  // The dropped items are read at once, because they are valid only until the first `await`.
  const all = Array.from(items, (item) => {
    const entry = item.webkitGetAsEntry()
    const file = item.getAsFile()
    return entry?.isDirectory ? filesIn(entry) : file ? [{ path: file.name, file }] : []
  })
  return (await Promise.all(all)).flat()
}

async function filesIn(entry: FileSystemEntry): Promise<Chosen[]> {
  if (entry.isFile) {
    const file = await new Promise<File>((...ends) => (entry as FileSystemFileEntry).file(...ends))
    return [{ path: entry.fullPath.slice(1), file }]
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  const found: Chosen[][] = []
  // Read in a loop, because Chromium returns at most 100 entries a call.
  for (;;) {
    const entries = await new Promise<FileSystemEntry[]>((...ends) => reader.readEntries(...ends))
    if (entries.length === 0) return found.flat()
    for (const one of entries) found.push(await filesIn(one))
  }
}
