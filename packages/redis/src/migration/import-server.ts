/**
 * Imports the data of a running Redis server (the source) into an empty cluster, while the source stays in use.
 *
 * The import copies all keys, and then works in rounds, each of which copies the keys that have changed since the last
 * round. At the "cut-over", it pauses the source's writes, runs a last round, and "fences" the source: it configures
 * the source to refuse all writes. Only then is the import marked as complete, so the cluster has every write that the
 * source has acknowledged.
 *
 * changes.ts tracks the changed keys, copy.ts copies them, and target.ts checks that no other client writes to the
 * cluster. import-file.ts imports an RDB file instead of a running server.
 */

import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { isScriptoriumError, resp, ScriptoriumError, systemClock } from 'scriptorium/service';
import { expectLine } from '../replication/sync-link.ts';
import { binaryReplyParser } from '../replies.ts';
import { setIdleTimer } from '../timers.ts';
import { Changes, commandTableOf } from './changes.ts';
import { Connection, SILENCE_MILLIS, unreachable } from './connection.ts';
import { copyAll, copyChanged, copyType, type Progress, totalOf } from './copy.ts';
import type { Endpoint } from './endpoint.ts';
import { Target } from './target.ts';

/**
 * The delay between rounds while the import waits for the request to cut over. A key that changes many times during
 * the delay is copied only once.
 */
const REST_MILLIS = 500;
/** A round is futile if it is no faster than the fastest round so far. The cut-over fails after this many of them. */
const MAX_FUTILE_ROUNDS = 20;
/** The last round may take this share of `maxPauseMillis`. The rest of the pause is reserved for fencing the source. */
const DRAIN_SHARE = 0.8;
/**
 * The settings that fence the source. They make it accept a write only if it has a million replicas, so it answers
 * every write with `NOREPLICAS`. The alternative, making it read-only with `REPLICAOF`, would trigger a failover if
 * Redis Sentinel watches the source.
 */
const FENCE = { 'min-replicas-to-write': '1000000', 'min-replicas-max-lag': '10' };

export interface ServerImport {
  readonly source: Endpoint;
  readonly cluster: Endpoint;
  /**
   * The longest time for which the source's writes may be paused. If the last round needs longer, writes resume and the
   * cut-over is tried again.
   */
  readonly maxPauseMillis: number;
  /** Called when the first copy is complete. The cut-over begins once the returned promise resolves. */
  cutOverWanted(): Promise<void>;
  readonly progress: Progress;
  /** Cancels the import, which then rejects with the signal's reason. It has no effect once fencing has begun. */
  readonly signal: AbortSignal;
}

export interface CutOver {
  readonly keys: number;
  readonly pauseMillis: number;
  /** The command that makes the source take writes again. */
  readonly undo: string;
}

/**
 * Runs the import. If it rejects, the source accepts writes as before. The exception is an error with the outcome
 * `unknown`, after which the source may be fenced.
 */
export async function importServer(options: ServerImport): Promise<CutOver> {
  const source = new Connection(options.source);
  const cluster = new Connection(options.cluster);
  try {
    return await new Migration(source, options).run(cluster);
  } finally {
    source.close();
    cluster.close();
  }
}

class Migration {
  readonly #source: Connection;
  readonly #options: ServerImport;
  readonly #link: ReplicaLink;
  #isFencing = false;
  /**
   * How often the source had run `VADD` (a write to a vector set) when the previous round began. The count is kept as
   * the raw text from `INFO commandstats`, such as `calls=17`.
   */
  #vectorWrites: string | undefined;

  constructor(source: Connection, options: ServerImport) {
    this.#source = source;
    this.#options = options;
    this.#link = new ReplicaLink(options.source);
    options.signal.addEventListener('abort', () => this.#abort(options.signal.reason));
  }

  async run(cluster: Connection): Promise<CutOver> {
    const source = this.#source;
    try {
      const undo = await checkSource(source);
      const askForKeys = (words: readonly Buffer[]) => source.call('COMMAND', 'GETKEYS', ...words) as Promise<Buffer[]>;
      const changes = new Changes(await commandTableOf(source), askForKeys);
      return await Target.fill(cluster, async (target) => {
        this.#options.progress(`waiting for ${source.name} to begin its replication stream`);
        await this.#link.open((words) => changes.note(words));
        const round = () => this.#round(changes, target);
        await this.#follow(round);
        const pausedAt = await this.#pauseAndDrain(round, target);
        const keys = totalOf((await source.keyCounts()).values());
        await this.#fence(round, undo);
        await target.finish();
        const pauseMillis = Math.ceil(systemClock.now() - pausedAt);
        await source.call('CLIENT', 'UNPAUSE').catch(() => {}); // on failure, the pause still expires
        return { keys, pauseMillis, undo };
      });
    } finally {
      this.#link.close();
    }
  }

  #abort(reason: Error): void {
    if (this.#isFencing) return;
    this.#source.close(reason);
    this.#link.close(reason);
  }

  /** Copies everything that changed on the source before the call. Returns how long that took, in milliseconds. */
  async #round(changes: Changes, target: Target): Promise<number> {
    const source = this.#source;
    const began = systemClock.now();
    await this.#link.reach(await offsetOf(source));
    const vectorWrites = (await source.info('commandstats')).get('cmdstat_vadd')?.split(',')[0];
    const changed = await changes.take();
    if (changed.everything) {
      await target.startOver();
      await copyAll(source, target, this.#options.progress);
    } else {
      await copyChanged(source, target, changed);
      // Redis 8.8 does not replicate a `VADD` of an existing element, so the stream may miss a change. If any `VADD`
      // has run since the previous round, copy all vector sets.
      if (vectorWrites !== this.#vectorWrites) await copyType(source, target, 'vectorset');
    }
    this.#vectorWrites = vectorWrites;
    return Math.ceil(systemClock.now() - began);
  }

  /** Makes the first full copy, and then runs rounds until the cut-over is requested. */
  async #follow(round: () => Promise<number>): Promise<void> {
    await round();
    let isWanted = false;
    this.#options.cutOverWanted().then(
      () => (isWanted = true),
      (error: Error) => this.#abort(error),
    );
    for (await pause(0); !isWanted; await pause(REST_MILLIS))
      this.#options.progress(`following: the latest changes took ${await round()} ms to copy`);
  }

  /**
   * Pauses the source's writes and copies the last changes, retrying until that fits into the allowed pause. Returns
   * the time at which the pause began. On return, writes are still paused and the cluster has all data.
   */
  async #pauseAndDrain(round: () => Promise<number>, target: Target): Promise<number> {
    const { maxPauseMillis, progress } = this.#options;
    let fastest = Number.POSITIVE_INFINITY;
    for (let futile = 0; futile < MAX_FUTILE_ROUNDS; ) {
      const millis = await round();
      progress(`catching up: the latest changes took ${millis} ms to copy`);
      if (millis >= fastest) futile += 1;
      fastest = Math.min(fastest, millis);
      if (millis > maxPauseMillis / 2) continue;
      const pausedAt = systemClock.now();
      await this.#source.call('CLIENT', 'PAUSE', `${maxPauseMillis}`, 'WRITE');
      await round();
      await target.check();
      if (systemClock.now() - pausedAt < maxPauseMillis * DRAIN_SHARE) return pausedAt;
      await this.#source.call('CLIENT', 'UNPAUSE');
      await pause(maxPauseMillis); // let clients write, or consecutive pauses would act as one long pause
    }
    const why = `each round of copying the changes of ${this.#source.name} takes at least ${fastest} ms`;
    throw new ScriptoriumError('OVERLOADED', `${why}; allow a longer pause, or import when there are fewer writes`);
  }

  async #fence(round: () => Promise<number>, undo: string): Promise<void> {
    this.#options.signal.throwIfAborted();
    this.#isFencing = true;
    try {
      await this.#source.call('CONFIG', 'SET', ...Object.entries(FENCE).flat());
      await round(); // finds no changes, unless the pause ended before the fence was in place
    } catch (cause) {
      const state = 'the cluster may be missing the last writes, and the source may refuse new writes';
      const remedy = `run \`${undo}\` on the source, and import again`;
      const message = `the cut-over was interrupted (${(cause as Error).message}): ${state}; ${remedy}`;
      throw new ScriptoriumError('CONNECTION_LOST', message, { cause });
    }
  }
}

async function offsetOf(source: Connection): Promise<number> {
  const [role, offset] = (await source.call('ROLE')) as [Buffer, string];
  if (String(role) === 'master') return Number(offset);
  throw new ScriptoriumError('BAD_OPTION', `${source.name} is not a primary; specify the server that accepts writes`);
}

/**
 * Checks that the source can be imported. Also runs the cut-over's commands with arguments that change nothing, so that
 * a disabled or forbidden command is found before the copy begins. Returns the command that undoes the fence.
 */
async function checkSource(source: Connection): Promise<string> {
  const server = await source.info('server');
  const refuse = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `${source.name} ${why}`);
  if ((server.get('redis_mode') ?? server.get('server_mode')) === 'cluster')
    throw refuse('is in cluster mode, so it has only some of the keys and cannot be imported');
  if (Number.parseInt(server.get('redis_version') ?? '', 10) < 7)
    throw refuse('is older than Redis 7.0; upgrade it, or import its RDB file');
  await offsetOf(source);
  const settings = ((await source.call('CONFIG', 'GET', ...Object.keys(FENCE))) as Buffer[]).map(String);
  await source.call('CONFIG', 'SET', ...settings);
  await source.call('CLIENT', 'PAUSE', '0', 'WRITE');
  return `CONFIG SET ${settings.join(' ')}`;
}

const KEEP_ALIVE = resp.command('REPLCONF', 'ACK', '0');
const KEEP_ALIVE_MILLIS = 250;

/**
 * Connects to the source as a replica, and receives its replication stream without the initial copy of the data. The
 * link always acknowledges offset 0. Otherwise a client's `WAIT` on the source would count this link as a replica that
 * has stored the client's write.
 */
class ReplicaLink {
  readonly #endpoint: Endpoint;
  readonly #socket: Socket;
  #offset = 0;
  #failure: Error | null = null;
  #wake: () => void = () => {};

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint;
    this.#socket = endpoint.dial().setTimeout(SILENCE_MILLIS);
    this.#socket.on('timeout', () => this.close(new Error('it does not answer')));
    this.#socket.on('error', (error) => this.close(error));
    this.#socket.on('close', () => this.close(new Error('it closed the replication link')));
  }

  /**
   * Starts the stream. Once this resolves, every command that the source replicates is passed to `executed`. If
   * `executed` throws, the link is closed.
   */
  async open(executed: (words: readonly Buffer[]) => void): Promise<void> {
    try {
      await this.#skipState(await this.#handshake());
    } catch (error) {
      throw this.close(error as Error);
    }
    const parse = binaryReplyParser(
      (words) => executed(words as Buffer[]),
      (error) => this.close(error),
    );
    this.#socket.on('data', (bytes: Buffer) => {
      parse(bytes);
      this.#offset += bytes.length;
      this.#wake();
    });
    this.#socket.resume();
    this.#keepAlive();
  }

  /**
   * Resolves when all commands up to `offset` have been passed to the callback of `open`. Rejects if the link is
   * closed, even if the offset was reached.
   */
  async reach(offset: number): Promise<void> {
    const late = (): Error => this.close(new Error('its replication stream has stalled'));
    while (this.#failure === null && this.#offset < offset) {
      const cancel = setIdleTimer(SILENCE_MILLIS, late);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      cancel();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** Closes the link, and returns the link's failure as an error. Only the `reason` of the first call counts. */
  close(reason: Error = new Error('the replication link was closed')): Error {
    this.#failure ??= isScriptoriumError(reason) ? reason : unreachable(this.#endpoint.name, reason.message);
    this.#socket.destroy();
    this.#wake();
    return this.#failure;
  }

  /**
   * Logs in and requests the stream. `rdb-filter-only` makes the source send an initial RDB without keys. Returns the
   * marker with which that RDB ends.
   */
  async #handshake(): Promise<string> {
    const { credentials } = this.#endpoint;
    const login = credentials.length === 0 ? [] : [['AUTH', ...credentials]];
    for (const words of [...login, ['REPLCONF', 'capa', 'eof', 'rdb-filter-only', '']]) {
      this.#socket.write(resp.command(...words));
      await expectLine(this.#socket, /^\+/);
    }
    this.#socket.write(resp.command('PSYNC', '?', '-1'));
    this.#offset = Number((await expectLine(this.#socket, /^\+FULLRESYNC \w+ (\d+)$/))[1]);
    return (await expectLine(this.#socket, /^\$EOF:(.{40})$/))[1] as string;
  }

  /**
   * Discards the initial RDB, which ends with `mark`. After the RDB, the source sends nothing until this link's first
   * acknowledgement. So it is enough to look for `mark` in the last bytes received.
   */
  async #skipState(mark: string): Promise<void> {
    let tail = '';
    for await (const bytes of this.#socket.iterator({ destroyOnReturn: false })) {
      tail = (tail + (bytes as Buffer).toString('latin1')).slice(-mark.length);
      if (tail === mark) return;
    }
    throw new Error('it closed the replication link');
  }

  #keepAlive(): void {
    if (this.#failure !== null) return;
    this.#socket.write(KEEP_ALIVE);
    setIdleTimer(KEEP_ALIVE_MILLIS, () => this.#keepAlive());
  }
}
