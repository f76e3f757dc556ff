/**
 * Opens the other stores with which `npm run bench -- against` compares Scriptorium. Each gets the same load on the same disk,
 * with its most durable settings. etcd keeps three copies of the data, and each of the others keeps one.
 */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts } from '../../src/net/free-ports.ts';
import { openInScratchDirectory } from '../../src/storage/scratch-directory.ts';
import { keyValueSubject, UNOBSERVED } from '../../src/tools/bench/subjects/kv.ts';
import { type Reads, readTargets } from '../../src/tools/bench/subjects/reads.ts';
import type { Calls, Subject } from '../../src/tools/load/subject.ts';
import { appendWorkload } from '../../src/tools/load/workload.ts';
import { startEtcd } from './etcd.ts';
import { startServer, whenStarted } from './foreign-server.ts';
import { GroupCommitStore, type StoreKind, Unavailable } from './store.ts';

const require = createRequire(import.meta.url);

/** Loads a database's npm package on first use. Throws Unavailable if the package is not installed or not built. */
function load<T>(name: string): T {
  try {
    return require(name) as T;
  } catch (error) {
    throw new Unavailable(`${name}: ${error instanceof Error ? error.message.split('\n')[0] : error}`);
  }
}

interface LmdbDatabase {
  put(key: number, value: Uint8Array): Promise<boolean>;
  readonly flushed: Promise<unknown>;
  get(key: number): Uint8Array | undefined;
  getRange(range: { start: number; limit: number }): Iterable<{ readonly value: Uint8Array }>;
  close(): Promise<void>;
}

/** The lmdb package does its own group commit. Its `flushed` promise resolves when all earlier puts are on disk. */
const lmdb: StoreKind = {
  name: 'lmdb',
  async open(directory) {
    const { open } = load<{ open(options: object): LmdbDatabase }>('lmdb');
    const database = open({ path: directory, keyEncoding: 'uint32', encoding: 'binary', mapSize: 4 * 1024 ** 3 });
    let next = 1;
    return {
      async append(entries) {
        await entries.map((entry) => database.put(next++, entry)).at(-1);
        await database.flushed;
      },
      reads: {
        get: (index) => database.get(index),
        scan(start, limit, visit) {
          for (const { value } of database.getRange({ start, limit })) visit(value);
        },
      },
      close: () => database.close(),
    };
  },
};

interface LevelDatabase {
  open(): Promise<void>;
  batch(operations: readonly object[], options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

const classicLevel: StoreKind = {
  name: 'classic-level',
  async open(directory) {
    const { ClassicLevel } = load<{ ClassicLevel: new (path: string, options: object) => LevelDatabase }>(
      'classic-level',
    );
    const database = new ClassicLevel(directory, { keyEncoding: 'view', valueEncoding: 'view' });
    await database.open();
    let next = 0;
    const commit = (entries: readonly Uint8Array[]): Promise<void> => {
      const operations = entries.map((value) => {
        const key = Buffer.allocUnsafe(8);
        key.writeUInt32BE(0, 0);
        key.writeUInt32BE(++next, 4);
        return { type: 'put', key, value };
      });
      return database.batch(operations, { sync: true });
    };
    return new GroupCommitStore(commit, () => database.close());
  },
};

interface SqliteStatement {
  run(value: Uint8Array): unknown;
  pluck(): SqliteStatement;
  get(index: number): Uint8Array | undefined;
  iterate(from: number, count: number): Iterable<Uint8Array>;
}

interface SqliteDatabase {
  pragma(text: string): unknown;
  exec(text: string): void;
  prepare(text: string): SqliteStatement;
  transaction(work: (entries: readonly Uint8Array[]) => void): (entries: readonly Uint8Array[]) => void;
  close(): void;
}

const run = promisify(execFile);

/**
 * Builds better-sqlite3 from the sources in its npm package, unless it is already built. `npm run setup` runs no
 * install scripts, so the package has no binary until a benchmark first needs it.
 */
async function buildSqlite(): Promise<void> {
  let folder: string;
  try {
    folder = dirname(require.resolve('better-sqlite3/package.json'));
  } catch {
    throw new Unavailable('better-sqlite3 is not installed');
  }
  if (existsSync(join(folder, 'build', 'Release', 'better_sqlite3.node'))) return;
  process.stderr.write('bench: building better-sqlite3 from source, which takes a minute or two\n');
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

/** better-sqlite3 is synchronous: each commit blocks the event loop. */
const sqlite: StoreKind = {
  name: 'better-sqlite3',
  async open(directory) {
    await buildSqlite();
    await mkdir(directory, { recursive: true });
    const Database = load<new (path: string) => SqliteDatabase>('better-sqlite3');
    const database = new Database(join(directory, 'log.sqlite'));
    database.pragma('journal_mode = WAL');
    database.pragma('synchronous = FULL');
    database.exec('CREATE TABLE log (position INTEGER PRIMARY KEY, entry BLOB NOT NULL)');
    const insert = database.prepare('INSERT INTO log (entry) VALUES (?)');
    const commit = database.transaction((entries) => {
      for (const entry of entries) insert.run(entry);
    });
    const one = database.prepare('SELECT entry FROM log WHERE position = ?').pluck();
    const range = database.prepare('SELECT entry FROM log WHERE position >= ? ORDER BY position LIMIT ?').pluck();
    return new GroupCommitStore(commit, () => database.close(), {
      get: (index) => one.get(index),
      scan(from, count, visit) {
        for (const entry of range.iterate(from, count)) visit(entry);
      },
    });
  },
};

const STORES = { lmdb, sqlite, level: classicLevel } as const satisfies Record<string, StoreKind>;

export const OTHERS = ['etcd', 'redis', 'lmdb', 'sqlite', 'level'] as const;
export type Other = (typeof OTHERS)[number];

/**
 * Opens a store in a new directory below `parent`. Closing the store removes that directory. Throws Unavailable if the
 * store cannot be run on this machine.
 */
export async function openOther(name: Other, parent: string, reads?: Reads): Promise<Subject> {
  if (reads !== undefined && name !== 'lmdb' && name !== 'sqlite')
    throw new Unavailable('reads are compared only with lmdb and sqlite');
  return await openInScratchDirectory<Subject>(parent, (directory) => {
    if (name === 'etcd') return startEtcd(directory);
    return name === 'redis' ? startRedis(directory) : openStore(STORES[name], directory, reads);
  });
}

async function openStore(kind: StoreKind, directory: string, reads: Reads | undefined): Promise<Subject> {
  const store = await kind.open(join(directory, 'store'));
  // SQLite commits synchronously, so callers must yield to the event loop after each commit, or no timer would fire.
  // All callers wait for the same turn of the loop, so that their next entries share one commit.
  let turn: Promise<void> | null = null;
  const subject: Subject = {
    mode: kind.name,
    system: { ...UNOBSERVED, transport: 'none', directory },
    target({ batch, blockSize, compressibility }: Calls) {
      const command = appendWorkload(blockSize, compressibility);
      return {
        caller() {
          const entries = Array.from({ length: batch }, () => command(0));
          return async (first: number) => {
            for (let at = 0; at < batch; at += 1) command(first + at, entries[at]);
            await store.append(entries);
            turn ??= setImmediate().then(() => {
              turn = null;
            });
            await turn;
          };
        },
        acknowledged: () => {},
      };
    },
    readBack: async () => null,
    close: () => store.close(),
  };
  if (reads === undefined || store.reads === undefined) return subject;
  const append = (entries: readonly Uint8Array[]) => store.append(entries);
  return { ...subject, target: await readTargets({ ...store.reads, append }, reads, append) };
}

async function startRedis(directory: string): Promise<Subject> {
  const [port = 0] = await freePorts(1);
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  const where = ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory];
  const server = await startServer('redis-server', [...where, ...durable]);
  const system = { ...UNOBSERVED, pids: [process.pid, server.pid], directory };
  const options = { host: '127.0.0.1', port, prefix: 'bench:', verify: false, onClose: server.stop, system };
  try {
    return { ...(await whenStarted(() => keyValueSubject(options))), mode: 'redis' };
  } catch (error) {
    await server.stop();
    throw error;
  }
}
