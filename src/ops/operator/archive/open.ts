/**
 * Opens an archive for an operator's command, such as a restore. One URL may hold the archives of several clusters, so
 * this works out which cluster is meant. It also makes the store retry failed requests.
 */

import { pause } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { Archive, clustersIn } from '../../archive/archive.ts';
import type { ArchiveKey } from '../../archive/format/key.ts';
import { readKeyFile } from '../../archive/key-file.ts';
import { spansOf } from '../../archive/plan/spans.ts';
import { checkStoreUrl, openStore } from '../../archive/store/open.ts';
import type { Store } from '../../archive/store/store.ts';
import { describePoint } from './error-messages.ts';

/** The pauses before each retry of a failed request. One bad response must not end a restore that has run for hours. */
const RETRY_MILLIS = [50, 100, 200, 400, 800, 1600, 3200];

export interface ArchivePlace {
  /** The URL as given to `--archive`. `/CLUSTER-ID` may be appended to select one of several clusters. */
  readonly url: string;
  readonly keyFile?: string | undefined;
  /** The id of the cluster whose archive is wanted, if known. */
  readonly clusterId?: string | undefined;
  /** The shard whose history is wanted. Default: shard 0. */
  readonly shard?: number | undefined;
}

/**
 * Opens an archive, which the caller must close. Rejects with:
 * - BAD_OPTION unless the arguments select exactly one cluster;
 * - WRONG_CLUSTER if the URL holds only other clusters' archives;
 * - STORE_FAILED if the store cannot be read.
 */
export async function openArchive({ url, keyFile, clusterId, shard = 0 }: ArchivePlace): Promise<Archive> {
  const key = keyFile === undefined ? null : await readKeyFile(keyFile);
  const whole = checkStoreUrl(url);
  const [, parent, named] = /^(.+)\/([0-9a-f]{32})$/.exec(whole) ?? [];
  const store = withRetries(openStore(whole));
  try {
    const found = await clustersIn(store);
    if (found.length > 0 || parent === undefined || named === undefined)
      return new Archive(store, await choose(store, found, clusterId), key).forShard(shard);
    store.close();
    if ((clusterId ?? named) !== named)
      throw new ScriptoriumError('WRONG_CLUSTER', `${whole} is not the archive of cluster ${clusterId}`);
    return new Archive(withRetries(openStore(parent)), named, key).forShard(shard);
  } catch (error) {
    store.close();
    throw error;
  }
}

/** Returns the ids of the clusters that have an archive at `url`. Rejects with BAD_OPTION or STORE_FAILED. */
export async function clustersAt(url: string): Promise<string[]> {
  const store = openStore(url);
  return await clustersIn(store).finally(() => store.close());
}

/** Opens the archive of a known cluster without any I/O. The archive may be empty. The caller must close it. */
export const openOwnArchive = (url: string, clusterId: string, key: ArchiveKey | null): Archive =>
  new Archive(withRetries(openStore(url)), clusterId, key);

export async function withArchive<T>(place: ArchivePlace, use: (archive: Archive) => Promise<T>): Promise<T> {
  const archive = await openArchive(place);
  return await use(archive).finally(() => archive.close());
}

async function choose(store: Store, found: readonly string[], wanted: string | undefined): Promise<string> {
  if (wanted !== undefined) {
    if (found.includes(wanted) || found.length === 0) return wanted;
    throw new ScriptoriumError('WRONG_CLUSTER', `${store.url} has no archive of cluster ${wanted}`);
  }
  if (found.length === 1) return found[0]!;
  if (found.length === 0) throw new ScriptoriumError('BAD_OPTION', `there is no archive at ${store.url}`);
  const choices: string[] = [];
  for (const clusterId of found) {
    const archive = new Archive(store, clusterId);
    const end = spansOf(await archive.lister().generationAt()).at(-1)?.last;
    choices.push(`${archive.url} (${end === undefined ? 'nothing to restore' : `up to ${describePoint(end)}`})`);
  }
  const several = `${store.url} has the archives of ${found.length} clusters`;
  throw new ScriptoriumError('BAD_OPTION', `${several}; use one of these URLs instead: ${choices.join('; ')}`);
}

/**
 * Wraps a store so that reads, writes and listings are retried. The method `folders` is not retried, because it is the
 * first one that `openArchive` uses, and a wrong URL or wrong credentials should be reported immediately.
 */
function withRetries(store: Store): Store {
  return {
    url: store.url,
    put: (...given) => retried(() => store.put(...given)),
    delete: (...given) => store.delete(...given),
    folders: (...given) => store.folders(...given),
    close: () => store.close(),
    get: (...given) => retried(() => store.get(...given)),
    size: (...given) => retried(() => store.size(...given)),
    async *list(folder, startAfter, signal) {
      for (let attempt = 0, last = startAfter; ; attempt++) {
        try {
          for await (const object of store.list(folder, last, signal)) {
            attempt = 0;
            last = object.key;
            yield object;
          }
          return;
        } catch (error) {
          await pauseOrThrow(error, attempt);
        }
      }
    },
  };
}

async function retried<T>(request: () => Promise<T>): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      await pauseOrThrow(error, attempt);
    }
  }
}

async function pauseOrThrow(error: unknown, attempt: number): Promise<void> {
  const millis = RETRY_MILLIS[attempt];
  if (millis === undefined || !isScriptoriumError(error) || error.code !== 'STORE_FAILED') throw error;
  await pause(millis);
}
