/**
 * Compiles and links a function's module from memory, without running it. Its imports may be
 * built-in modules, `data:` URLs and the modules that the caller passes. This file does not
 * restrict the built-ins; built-ins.ts does.
 */
import { isBuiltin } from 'node:module'
import vm from 'node:vm'
import { MODULE_NAME } from './stacks.ts'

export type Exports = Readonly<Record<string, unknown>>

/**
 * The module's `import.meta.url`, so that `createRequire(import.meta.url)` works. No such file
 * exists.
 */
export const MODULE_URL = `file:///${MODULE_NAME}`

export async function linked(
  code: string,
  modules: Readonly<Record<string, Exports>>,
): Promise<vm.Module> {
  const imported = async (specifier: string): Promise<vm.Module> => {
    const isNative = isBuiltin(specifier) || specifier.startsWith('data:')
    const exports: Exports | undefined = isNative ? await import(specifier) : modules[specifier]
    if (exports === undefined)
      throw new Error(
        `the module "${specifier}" is not available: a function can import only built-in modules and what was bundled at its deploy`,
      )
    const names = Object.keys(exports)
    const module = new vm.SyntheticModule(names, () => {
      for (const name of names) module.setExport(name, exports[name])
    })
    await module.link(imported)
    await module.evaluate()
    return module
  }
  const module = new vm.SourceTextModule(code, {
    identifier: MODULE_NAME,
    initializeImportMeta: (meta) => Object.assign(meta, { url: MODULE_URL }),
    importModuleDynamically: imported as never,
  })
  await module.link(imported)
  return module
}
