/**
 * Moves a running Redis into a cluster: copies all keys, then in rounds those that have changed, and the last of them while
 * writes are paused. The source refuses writes before the cluster counts as complete, so it acknowledges none that is lost.
 */

import type { Socket } from 'node:net';
import { idleClock, pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { command } from '../../resp/encode.ts';
import { binaryReplyParser } from '../../resp/reply-parser.ts';
import { expectLine } from '../replication/sync-link.ts';
import { Changes, commandTableOf } from './changes.ts';
import { Connection, SILENCE_MILLIS, unreachable } from './connection.ts';
import { copyAll, copyChanged, copyType, type Progress, totalOf } from './copy.ts';
import type { Endpoint } from './endpoint.ts';
import { Target } from './target.ts';

/** Rest between rounds until the cut-over is wanted. A key that changes often is copied once for all of that. */
const REST_MILLIS = 500;
/** The cut-over is given up after so many rounds that were not the fastest so far. */
const MAX_FUTILE_ROUNDS = 20;
/** The last round may take this share of the pause. The rest is for the fence. */
const DRAIN_SHARE = 0.8;
/** No server has so many replicas, so it answers writes with `NOREPLICAS`. Unlike `REPLICAOF`, this starts no Sentinel failover. */
const FENCE = { 'min-replicas-to-write': '1000000', 'min-replicas-max-lag': '10' };

export interface ServerImport {
  readonly source: Endpoint;
  readonly cluster: Endpoint;
  /** The longest pause of the source's writes. If that is not enough, they go on, and the cut-over is tried again. */
  readonly maxPauseMillis: number;
  /** Called when the first copy is complete. Resolves when the cut-over is wanted. */
  cutOverWanted(): Promise<void>;
  readonly progress: Progress;
  /** Its reason is what the import rejects with. It has no effect once the source is being fenced. */
  readonly signal: AbortSignal;
}

export interface CutOver {
  readonly keys: number;
  readonly pauseMillis: number;
  /** The command that makes the source take writes again. */
  readonly undo: string;
}

/** After an error whose outcome is not `unknown`, the source takes writes as before. */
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
  /** How often the source had executed `VADD` before the last round. */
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
        await source.call('CLIENT', 'UNPAUSE').catch(() => {}); // the pause also ends by itself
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

  /** Copies all that the source has changed before the call. Returns how long that took, in milliseconds. */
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
      // Redis 8.8 leaves a `VADD` out of its stream if the element exists, so any vector set may have changed.
      if (vectorWrites !== this.#vectorWrites) await copyType(source, target, 'vectorset');
    }
    this.#vectorWrites = vectorWrites;
    return Math.ceil(systemClock.now() - began);
  }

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

  /** Returns the time at which the pause began. It still lasts, and the cluster has everything. */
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
      await pause(maxPauseMillis); // or the pauses would add up to one
    }
    const why = `the changes of ${this.#source.name} take ${fastest} ms or more to copy`;
    throw new ScriptoriumError('OVERLOADED', `${why}; allow a longer pause, or import when it has fewer writes`);
  }

  async #fence(round: () => Promise<number>, undo: string): Promise<void> {
    this.#options.signal.throwIfAborted();
    this.#isFencing = true;
    try {
      await this.#source.call('CONFIG', 'SET', ...Object.entries(FENCE).flat());
      await round(); // finds nothing, unless somebody has ended the pause, or it has just run out
    } catch (cause) {
      const state = 'the cluster may lack the last writes, and the source may refuse new ones';
      const remedy = `run \`${undo}\` on the source, and import again`;
      const message = `the cut-over broke off (${(cause as Error).message}): ${state}; ${remedy}`;
      throw new ScriptoriumError('CONNECTION_LOST', message, { cause });
    }
  }
}

async function offsetOf(source: Connection): Promise<number> {
  const [role, offset] = (await source.call('ROLE')) as [Buffer, string];
  if (String(role) === 'master') return Number(offset);
  throw new ScriptoriumError('BAD_OPTION', `${source.name} is no primary; name the server that takes the writes`);
}

/** Refuses now what would fail at the cut-over. Returns the command that undoes the fence. */
async function checkSource(source: Connection): Promise<string> {
  const server = await source.info('server');
  const refuse = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `${source.name} ${why}`);
  if ((server.get('redis_mode') ?? server.get('server_mode')) === 'cluster')
    throw refuse('is in cluster mode, and has only a part of the keys; that cannot be imported');
  if (Number.parseInt(server.get('redis_version') ?? '', 10) < 7)
    throw refuse('is older than Redis 7.0; upgrade it, or import its RDB file');
  await offsetOf(source);
  const settings = ((await source.call('CONFIG', 'GET', ...Object.keys(FENCE))) as Buffer[]).map(String);
  await source.call('CONFIG', 'SET', ...settings);
  await source.call('CLIENT', 'PAUSE', '0', 'WRITE');
  return `CONFIG SET ${settings.join(' ')}`;
}

const KEEP_ALIVE = command('REPLCONF', 'ACK', '0');
const KEEP_ALIVE_MILLIS = 250;

/** Receives the replication stream of a running server, without the state before it. It acknowledges nothing, so `WAIT` never counts it. */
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

  /** Resolves when all later commands will be given to `executed`. If that throws, the link is closed. */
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

  /** Resolves when the commands up to this offset were given out. Rejects if the link is closed, also after that. */
  async reach(offset: number): Promise<void> {
    const late = (): Error => this.close(new Error('its replication stream stands still'));
    while (this.#failure === null && this.#offset < offset) {
      const cancel = idleClock.setTimer(SILENCE_MILLIS, late);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      cancel();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** Returns the first reason for which it was closed. */
  close(reason: Error = new Error('the replication link was closed')): Error {
    this.#failure ??= isScriptoriumError(reason) ? reason : unreachable(this.#endpoint.name, reason.message);
    this.#socket.destroy();
    this.#wake();
    return this.#failure;
  }

  /** Returns the mark with which the state ends. The filter makes it a state without keys. */
  async #handshake(): Promise<string> {
    const { credentials } = this.#endpoint;
    const login = credentials.length === 0 ? [] : [['AUTH', ...credentials]];
    for (const words of [...login, ['REPLCONF', 'capa', 'eof', 'rdb-filter-only', '']]) {
      this.#socket.write(command(...words));
      await expectLine(this.#socket, /^\+/);
    }
    this.#socket.write(command('PSYNC', '?', '-1'));
    this.#offset = Number((await expectLine(this.#socket, /^\+FULLRESYNC \w+ (\d+)$/))[1]);
    return (await expectLine(this.#socket, /^\$EOF:(.{40})$/))[1] as string;
  }

  /** Nothing follows the mark until the first acknowledgement. */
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
    idleClock.setTimer(KEEP_ALIVE_MILLIS, () => this.#keepAlive());
  }
}
