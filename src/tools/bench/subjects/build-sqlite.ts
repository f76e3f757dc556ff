/** Builds better-sqlite3 when it is first measured: `npm run setup` runs no install scripts, so it has no binary. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Unavailable } from './store.ts';

const run = promisify(execFile);
const require = createRequire(import.meta.url);

/** Builds better-sqlite3 from the sources in its npm package, unless it is already built. */
export async function buildSqlite(): Promise<void> {
  let folder: string;
  try {
    folder = dirname(require.resolve('better-sqlite3/package.json'));
  } catch {
    throw new Unavailable('better-sqlite3 is not installed');
  }
  if (existsSync(join(folder, 'build', 'Release', 'better_sqlite3.node'))) return;
  process.stderr.write('bench: building better-sqlite3 from source, a minute or two\n');
  const prefix = dirname(dirname(process.execPath));
  const headers = existsSync(join(prefix, 'include', 'node', 'node_api.h')) ? [`--nodedir=${prefix}`] : [];
  try {
    const gyp = join(dirname(require.resolve('node-gyp/package.json')), 'bin', 'node-gyp.js');
    await run(process.execPath, [gyp, 'rebuild', '--release', '--jobs=2', ...headers], {
      cwd: folder,
      maxBuffer: 64 * 1024 * 1024,
    });
  } catch (error) {
    throw new Unavailable(`better-sqlite3 cannot be built: ${(error as Error).message.split('\n')[0]}`);
  }
}
