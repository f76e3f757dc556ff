/** Lists the pages of the manual, which are all of docs/ except the pages for contributors, and those of the Redis engine. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../harness/root.ts';

const OF_REDIS = [
  'README.md',
  'docs/commands.md',
  'docs/migration.md',
  'docs/reference.md',
  'docs/sentinel-port.md',
].map((page) => `../packages/redis/${page}`);

/** The Markdown of each page, by its path below docs/. */
export const MANUAL: ReadonlyMap<string, string> = new Map(
  [...readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' }), ...OF_REDIS]
    .filter((path) => path.endsWith('.md') && !path.startsWith('internals/'))
    .map((path) => [path, readFileSync(join(ROOT, 'docs', path), 'utf8')]),
);
