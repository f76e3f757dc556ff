/** Other stores that take the same load on the same disk, with their most durable settings. All but etcd have one copy of the data. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { freePorts } from '../../../net/free-ports.ts';
import { makeScratchDirectory } from '../../../storage/scratch-directory.ts';
import type { Calls, Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import { classicLevel, lmdb, sqlite } from './database-stores.ts';
import { startEtcd } from './etcd.ts';
import { startServer, whenStarted } from './foreign-server.ts';
import { keyValueSubject, UNOBSERVED } from './kv.ts';
import type { StoreKind } from './store.ts';

const STORES = { lmdb, sqlite, level: classicLevel } as const satisfies Record<string, StoreKind>;

export const OTHERS = ['etcd', 'redis', 'lmdb', 'sqlite', 'level'] as const;
export type Other = (typeof OTHERS)[number];

/** Opens a store in a new directory below `parent`, which closing it removes. Throws Unavailable with the reason. */
export async function openOther(name: Other, parent: string): Promise<Subject> {
  const directory = await makeScratchDirectory(parent);
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    if (name === 'etcd') return await startEtcd(directory, remove);
    return name === 'redis' ? await startRedis(directory, remove) : await openStore(STORES[name], directory, remove);
  } catch (error) {
    await remove();
    throw error;
  }
}

async function openStore(kind: StoreKind, directory: string, remove: () => Promise<void>): Promise<Subject> {
  const store = await kind.open(join(directory, 'store'));
  // SQLite commits synchronously: without a turn of the event loop after each commit, no timer would ever fire. All callers
  // share this turn, so that their next entries share a commit.
  let turn: Promise<void> | null = null;
  return {
    mode: kind.name,
    system: { ...UNOBSERVED, transport: 'none', directory },
    target({ batch, valueBytes, entropy }: Calls) {
      const command = appendWorkload(valueBytes, entropy);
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
    async close() {
      await store.close();
      await remove();
    },
  };
}

async function startRedis(directory: string, remove: () => Promise<void>): Promise<Subject> {
  const [port = 0] = await freePorts(1);
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  const where = ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory];
  const server = await startServer('redis-server', [...where, ...durable]);
  const onClose = (): Promise<void> => server.stop().then(remove);
  const system = { ...UNOBSERVED, pids: [process.pid, server.pid], directory };
  const options = { host: '127.0.0.1', port, prefix: 'bench:', verify: false, onClose, system };
  try {
    return { ...(await whenStarted(() => keyValueSubject(options))), mode: 'redis' };
  } catch (error) {
    await server.stop();
    throw error;
  }
}
