/**
 * The target of an import: the cluster into which the data of a Redis server is copied, through the cluster's Redis
 * port. This class checks that the cluster starts empty and that no other client writes to it. If the import fails, it
 * empties the cluster again, unless another client has written to it.
 */
import { isScriptoriumError, ScriptoriumError } from 'scriptorium/service';
import { type CommandTable, commandTableOf } from './changes.ts';
import type { Connection, Words } from './connection.ts';

/**
 * This key exists in database 0 for the whole duration of an import. It marks the data as incomplete, and prevents a
 * second import from starting.
 */
export const MARKER = 'scriptorium:unfinished-import';

const HOW_TO_EMPTY = 'if you need none of its data, run `FLUSHALL` and `FUNCTION FLUSH` on it, and import again';
const SET_MARKER = ['SET', MARKER, 'the data of this cluster is incomplete', 'NX'];

export class Target {
  readonly #cluster: Connection;
  readonly #table: CommandTable;
  /**
   * The expected count of write commands on the cluster's Redis server: its count before the import, plus the import's
   * own writes. A higher count reveals another writer.
   */
  #expectedWrites = 0;
  #evictedBefore = '';

  private constructor(cluster: Connection, table: CommandTable) {
    this.#cluster = cluster;
    this.#table = table;
  }

  /**
   * Sets the `MARKER` key on the cluster, and runs `work` to fill the cluster. Rejects with NOT_EMPTY if the cluster
   * already has keys or functions.
   *
   * If `work` fails, the cluster is emptied again, and the error message says whether that succeeded. It is not emptied
   * if the error is CONNECTION_LOST. The import reports that error only during or after the cut-over from the source
   * server, when clients may already use the cluster.
   */
  static async fill<T>(cluster: Connection, work: (target: Target) => Promise<T>): Promise<T> {
    const target = new Target(cluster, await commandTableOf(cluster));
    await target.#markForImport();
    return await work(target).catch(async (cause: unknown) => {
      if (isScriptoriumError(cause) && cause.code === 'CONNECTION_LOST') throw cause;
      const isEmpty = await target.#empty([]).then(
        () => true,
        () => false,
      );
      if (!isScriptoriumError(cause)) throw cause;
      const state = isEmpty ? 'is empty again' : `keeps a part of the data; ${HOW_TO_EMPTY}`;
      const outcome = isEmpty ? 'not-executed' : 'unknown';
      throw new ScriptoriumError(cause.code, `${cause.message}. The cluster ${state}`, { cause, outcome });
    });
  }

  async write(database: number, commands: readonly Words[]): Promise<void> {
    // SELECT is sent separately. If it failed within the pipeline, the writes would go to another database.
    await this.#cluster.call('SELECT', `${database}`);
    this.#expectedWrites += commands.length;
    await this.#cluster.pipeline(commands);
  }

  startOver(): Promise<void> {
    return this.#empty([SET_MARKER]);
  }

  /** Rejects unless the cluster holds what the import has written, and nothing else. */
  async check(): Promise<void> {
    if ((await this.#checkNoOtherWriter()) === this.#evictedBefore) return;
    throw new ScriptoriumError('MEMORY_FULL', `${this.#cluster.name} has evicted keys; raise its maxmemory`);
  }

  /** Removes the marker key, which declares the data complete. */
  finish(): Promise<void> {
    return this.write(0, [['DEL', MARKER]]).catch((cause: Error) => {
      const message = `all data was imported, but the key ${MARKER} may still exist; delete it (${cause.message})`;
      throw new ScriptoriumError('CONNECTION_LOST', message, { cause });
    });
  }

  async #markForImport(): Promise<void> {
    const cluster = this.#cluster;
    ({ writes: this.#expectedWrites, evicted: this.#evictedBefore } = await this.#statistics());
    const libraries = (await cluster.call('FUNCTION', 'LIST')) as unknown[];
    const isEmpty = libraries.length === 0 && (await cluster.keyCounts()).size === 0;
    this.#expectedWrites += 1;
    if (isEmpty && (await cluster.call(...SET_MARKER)) !== null) return;
    const isMarked = (await cluster.call('EXISTS', MARKER)) === '1';
    const what = isMarked ? 'an import that is still running or was interrupted' : 'data';
    throw new ScriptoriumError('NOT_EMPTY', `${cluster.name} has ${what}; ${HOW_TO_EMPTY}`);
  }

  async #empty(then: readonly Words[]): Promise<void> {
    await this.#checkNoOtherWriter();
    await this.write(0, [['FUNCTION', 'FLUSH'], ['FLUSHALL', 'ASYNC'], ...then]);
  }

  /**
   * Rejects with NOT_EMPTY if another client has written to the cluster. Returns the server's count of evicted keys.
   */
  async #checkNoOtherWriter(): Promise<string> {
    const { writes, evicted } = await this.#statistics();
    if (writes <= this.#expectedWrites) return evicted;
    throw new ScriptoriumError('NOT_EMPTY', `another client has written to ${this.#cluster.name} during the import`);
  }

  async #statistics(): Promise<{ writes: number; evicted: string }> {
    const fields = await this.#cluster.info('commandstats', 'stats');
    let writes = 0;
    for (const [name, value] of fields)
      if (name.startsWith('cmdstat_') && this.#table.get(name.slice('cmdstat_'.length))?.flags.includes('write'))
        writes += Number(/^calls=(\d+)/.exec(value)?.[1]);
    return { writes, evicted: fields.get('evicted_keys') ?? '' };
  }
}
