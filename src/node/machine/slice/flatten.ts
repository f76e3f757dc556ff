/** Joins a module and the application's files that it imports into one text of JavaScript. Packages stay imports. */
import { readFileSync } from 'node:fs';
import { isBuiltin, SourceMap, type SourceMapping } from 'node:module';
import { dirname, extname, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isOwnPackage } from '../code.ts';
import type { Esbuild } from '../programs/esbuild.ts';

/** A place in a source file. `line` and `column` count from 0. */
export interface Original {
  /** Relative to the module's directory, and escaped as in a URL. */
  readonly source: string;
  readonly line: number;
  readonly column: number;
  /** Of an identifier that esbuild has renamed. */
  readonly name: string | undefined;
}

/** A place in the flat text. Its `line` counts from 1. */
export type Position = Pick<Original, 'line' | 'column'>;

export interface FlatModule {
  readonly text: string;
  originalOf(position: Position): Original | undefined;
}

const CODE = /\.[cm]?[jt]sx?$/;
const RESOLVING = 'resolving';

/** What only `main` imports comes last. */
export async function flatten(esbuild: typeof Esbuild, entry: string, main?: string): Promise<FlatModule> {
  const directory = dirname(entry);
  const contents = `import ${JSON.stringify(entry)}; import ${JSON.stringify(main)};`;
  const { outputFiles } = await esbuild.build({
    ...(main === undefined ? { entryPoints: [entry] } : { stdin: { contents, resolveDir: directory } }),
    absWorkingDir: directory,
    outfile: 'flat.out.js',
    bundle: true,
    write: false,
    platform: 'node',
    format: 'esm',
    conditions: [],
    supported: { decorators: false },
    ignoreAnnotations: true,
    sourcemap: 'external',
    sourcesContent: false,
    legalComments: 'none',
    logLevel: 'silent',
    plugins: [ownFiles(entry)],
  });
  const output = (ending: string): string => outputFiles.find(({ path }) => path.endsWith(ending))?.text ?? '';
  const map = new SourceMap(JSON.parse(output('.js.map')));
  return {
    text: output('.js'),
    originalOf({ line, column }) {
      const found: Partial<SourceMapping & { name: string }> = map.findEntry(line - 1, column);
      const { originalSource: source, originalLine = 0, originalColumn = 0 } = found;
      const isExact = found.generatedLine === line - 1 && found.generatedColumn === column;
      if (source === undefined) return undefined;
      return { source, line: originalLine, column: originalColumn, name: isExact ? found.name : undefined };
    },
  };
}

/** What cannot be found or is no code stays an import too: that is an error only if the slice needs it. */
function ownFiles(entry: string): Esbuild.Plugin {
  const directory = dirname(entry);
  const setup = (build: Esbuild.PluginBuild): void => {
    build.onResolve({ filter: /^/ }, async ({ path, resolveDir, kind, pluginData }) => {
      if (pluginData === RESOLVING || path === entry || kind === 'entry-point') return undefined;
      if (isBuiltin(path) || isOwnPackage(path)) return { external: true };
      const wanted = path.startsWith('file:') ? fileURLToPath(path) : path;
      const find = async (from: string) =>
        (await build.resolve(wanted, { resolveDir: from, kind, pluginData: RESOLVING })).path;
      const found = await find(resolveDir);
      const isOwn = !relative(directory, found).includes('node_modules/');
      if (isOwn && (CODE.test(found) || found.endsWith('.json'))) return wanted === path ? undefined : { path: found };
      // The slice is bundled from `directory`, where a name may mean another file.
      return { external: true, path: found === '' || found === (await find(directory)) ? path : found };
    });
    // Calls are looked for by their place in these very files, so the last comment overrides a file's own source map.
    build.onLoad({ filter: CODE }, ({ path }) => ({
      contents: `${readFileSync(path, 'utf8')}\n//# sourceMappingURL=none:`,
      loader: extname(path).replace(/^\.[cm]?/, '') as Esbuild.Loader,
    }));
  };
  return { name: 'own files', setup };
}
