/**
 * Supervises the thread of one shard's worker (shard-worker.ts). It passes the thread the shard's connections, and starts
 * a new thread if the old one fails. A worker stores nothing, so a new thread loses nothing: it rebuilds the state from the
 * scribes. The failure of a thread never reaches the rest of the process.
 */

import type { Socket } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { type Alarms, shown } from '../../base/alarms/alarms.ts';
import { FAILED_SHARD_WORKER, RECURRING_MILLIS } from '../../base/alarms/kinds.ts';
import { aimedAt, alarmAimedAt } from '../../base/alarms/shard-advice.ts';
import { announceChange } from '../../base/changes.ts';
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import type { Semaphore } from '../../base/concurrency.ts';
import type { Logger } from '../../base/log.ts';
import { threadOptions } from '../../base/thread-options.ts';
import { releaseSocket } from '../../net/moved-socket.ts';
import type { PortShare } from '../../net/shared-port.ts';
import { decodeError } from '../channel/errors.ts';
import { writeOutput } from '../channel/output.ts';
import { EMPTY_VIEW, type View } from '../channel/view.ts';
import type { FromShard, Reports, ShardData, ShardEvent, ToShard } from './messages.ts';

/** Bounds of the pause before a new thread. The pause doubles while threads keep failing. */
const RETRY_MILLIS = { min: 100, max: 30_000 };
/** A thread that has run for this long counts as a success, so the next pause is short again. */
const STEADY_MILLIS = 60_000;
/** The thread is terminated if it takes longer than this to stop. Leaves time for a final snapshot of up to 25 s. */
const STOP_MILLIS = 35_000;
/** A report that takes longer is left out, so that one busy thread cannot hold up a scrape of all shards. */
const REPORT_MILLIS = 2000;
/** While this many connections wait for a busy thread, further ones are closed. */
const MAX_WAITING_SOCKETS = 128;
/** As for the node's thread (../node-thread.ts). */
const YOUNG_GENERATION_MEBIBYTES = 12;

export interface ShardThreadOptions {
  readonly label: string;
  /** The shard's side of the process's port. */
  readonly share: PortShare;
  /** Limits how many threads of the process load their modules at the same time. */
  readonly starts: Semaphore;
  /** Where a failure is raised. The alarms of the shard's own worker end with its thread. */
  readonly alarms: Alarms;
  readonly log: Logger;
  /** Returns the data for a new thread, with the present credentials and addresses. */
  data(): Omit<ShardData, 'unread'>;
  tell(event: ShardEvent): void;
}

export class ShardThread {
  /** The last view of the shard's worker. It is empty while no thread runs. */
  view: View = EMPTY_VIEW;
  /** Why the shard's worker cannot serve now; null if it can. */
  notReady: string | null = 'its thread is starting';
  /** True once the worker has been ready, or has found that the shard waits for an operator. */
  hasSettled = false;
  readonly #options: ShardThreadOptions;
  readonly #log: Logger;
  readonly #stopping = new AbortController();
  /** The connections that the thread has yet to adopt, by id. */
  readonly #sockets = new Map<number, Socket>();
  readonly #reports = new Map<number, (result: unknown) => void>();
  readonly #detach: () => Promise<void>;
  readonly #ended: Promise<void>;
  #thread: Worker | null = null;
  #lastId = 0;

  constructor(options: ShardThreadOptions) {
    const { label, log, share } = options;
    const at = (level: keyof Logger) => (fields: object, message: string) =>
      log[level]({ ...fields, shard: label }, message);
    this.#options = options;
    this.#log = { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
    this.#detach = share.attach((socket) => this.#pass(socket));
    this.#ended = this.#keepRunning();
  }

  /** Sends a message to the present thread, if there is one. A later thread gets what it needs through `data`. */
  post(message: ToShard): void {
    this.#thread?.postMessage(message);
  }

  /** Asks the worker for a report. Resolves with null if no thread runs, or if it does not answer in time. */
  report<Name extends keyof Reports>(name: Name): Promise<Reports[Name] | null> {
    if (this.#thread === null) return Promise.resolve(null);
    const id = ++this.#lastId;
    return new Promise((resolve) => {
      const answered = (result: unknown): void => {
        cancel();
        this.#reports.delete(id);
        resolve(result as Reports[Name] | null);
      };
      const cancel = systemClock.setTimer(REPORT_MILLIS, () => answered(null));
      this.#reports.set(id, answered);
      this.post({ kind: 'report', id, name });
    });
  }

  /** Ends the thread for good. With `isOrderly`, the worker transfers its leadership first. Open calls are told `why`. */
  async stop(isOrderly: boolean, why?: string): Promise<void> {
    this.#stopping.abort();
    this.post({ kind: 'stop', isOrderly, why });
    const cancel = setStallAwareTimeout(systemClock, STOP_MILLIS, () => void this.#thread?.terminate());
    await this.#ended;
    cancel();
    await this.#detach();
    this.#options.alarms.clear(FAILED_SHARD_WORKER, this.#haltKey);
  }

  get #haltKey(): string {
    return `${this.#options.label} halted`;
  }

  async #keepRunning(): Promise<void> {
    const { label, alarms, tell } = this.#options;
    const { signal } = this.#stopping;
    for (let pauseMillis = RETRY_MILLIS.min; !signal.aborted; ) {
      const startedAt = systemClock.now();
      const cause = await this.#runOnce().catch((error: unknown) => error);
      this.#show(EMPTY_VIEW);
      if (signal.aborted) return;
      if (systemClock.now() - startedAt > STEADY_MILLIS) pauseMillis = RETRY_MILLIS.min;
      this.notReady = `its worker has failed, and is started again: ${shown(cause)}`;
      tell({ kind: 'waiting', why: this.notReady });
      this.#log.error({ error: shown(cause), pauseMillis }, 'the worker of a shard has failed; starting it again');
      const failure = `the worker of the shard ${label} has failed, and is started again`;
      alarms.raise(FAILED_SHARD_WORKER, failure, { key: label, cause, forMillis: RECURRING_MILLIS });
      await setTimeout(pauseMillis, null, { signal }).catch(() => {});
      pauseMillis = Math.min(RETRY_MILLIS.max, 2 * pauseMillis);
    }
  }

  /** Runs one thread, and resolves with the cause of its end. Rejects if no thread can be started. */
  async #runOnce(): Promise<unknown> {
    const start = async () => {
      this.#stopping.signal.throwIfAborted();
      const { started, exited } = this.#spawn();
      await Promise.race([started, exited]);
      return { exited };
    };
    return await (await this.#options.starts.run(1, start, this.#stopping.signal)).exited;
  }

  #spawn(): { readonly started: Promise<void>; readonly exited: Promise<unknown> } {
    const unread = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const thread = new Worker(new URL('./shard-entry.js', import.meta.url), {
      name: `shard ${this.#options.label}`,
      ...threadOptions(),
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MEBIBYTES },
      workerData: { ...this.#options.data(), unread } satisfies ShardData,
    });
    this.#thread = thread;
    let cause: unknown;
    thread.on('error', (error) => {
      cause ??= error;
    });
    const started = new Promise<void>((resolve) =>
      thread.on('message', (message: FromShard) => {
        if (message.kind === 'failed') cause ??= decodeError(message.error);
        else if (message.kind === 'log' || message.kind === 'print') writeOutput(message, unread, this.#log);
        else this.#receive(message);
        if (message.kind === 'started') resolve();
      }),
    );
    const exited = new Promise((resolve) => thread.once('exit', resolve)).then(() => {
      this.#thread = null;
      for (const id of this.#sockets.keys()) this.#forget(id);
      for (const answered of this.#reports.values()) answered(null);
      return cause ?? new Error('its thread has ended');
    });
    return { started, exited };
  }

  #receive(message: FromShard): void {
    const { label, alarms, tell } = this.#options;
    if (message.kind === 'adopted') this.#forget(message.id);
    else if (message.kind === 'view') this.#show(message.view);
    else if (message.kind === 'report') this.#reports.get(message.id)?.(message.result);
    else if (message.kind === 'started' && message.channel !== null)
      tell({ kind: 'connected', channel: message.channel });
    else if (message.kind === 'readiness') {
      const { notReady, isHalted } = message;
      this.notReady = notReady;
      this.hasSettled ||= notReady === null || isHalted;
      const halt = isHalted ? `the shard ${label} is halted, and serves no calls` : null;
      alarms.update(FAILED_SHARD_WORKER, halt, { key: this.#haltKey, cause: notReady });
      announceChange();
    }
  }

  #show(view: View): void {
    const { label } = this.#options;
    const alarms = view.alarms.map((alarm) =>
      alarmAimedAt(label, { ...alarm, subject: `${alarm.subject} (${label})` }),
    );
    const code = view.code && { ...view.code, reason: view.code.reason && aimedAt(label, view.code.reason) };
    this.view = { ...view, alarms, code };
    this.#options.tell({ kind: 'view', view: this.view });
    announceChange();
  }

  #pass(socket: Socket): void {
    const hasRoom = this.#thread !== null && this.#sockets.size < MAX_WAITING_SOCKETS;
    const moved = hasRoom ? releaseSocket(socket) : null;
    if (moved === null) {
      socket.destroy();
      return;
    }
    const id = ++this.#lastId;
    this.#sockets.set(id, socket);
    this.post({ kind: 'socket', id, socket: moved });
  }

  /** Closes this thread's descriptor of a connection. The connection stays open if the shard's thread has adopted it. */
  #forget(id: number): void {
    this.#sockets.get(id)?.destroy();
    this.#sockets.delete(id);
  }
}
