/**
 * Makes the leader's Redis server replicate the changes that its replication stream leaves out.
 *
 * The log holds that stream, whose commands are called effects. For a few Redis commands, replaying the effects does
 * not reproduce the leader's data (table.ts lists them). `Repair` finds what such commands have changed:
 * - keys (suspect-keys.ts);
 * - the consumers that XREADGROUP and similar commands create or update (consumer-watch.ts).
 *
 * It then runs repair scripts, which write these keys and consumers again in a form that replicates exactly. A client
 * gets no reply that could reveal such a change until the effects of the repair are committed.
 *
 * The other files of this folder: policy.ts refuses the write commands that table.ts does not accept, rewriter.ts
 * corrects effects before a worker replays them, effect-scan.ts finds commands among effects, and command-monitor.ts
 * reports which commands a client's scripts call.
 */
import { resp } from 'scriptorium/service';
import { Control, Refusal } from '../process/control.ts';
import type { Login } from '../process/login.ts';
import { CommandMonitor } from './command-monitor.ts';
import { CONSUMING, ConsumerWatch, MENTION } from './consumer-watch.ts';
import { EffectScan, joined } from './effect-scan.ts';
import { SuspectKeys } from './suspect-keys.ts';
import type { Guard } from './table.ts';

export class Repair {
  /**
   * A connection to Redis that only this class uses. ../drainer.ts sometimes pauses all writes, which blocks the repair
   * scripts. On a shared connection, the drainer's command to end the pause would be stuck behind a blocked script.
   */
  readonly #control: Control;
  readonly #keys: SuspectKeys;
  readonly #consumers: ConsumerWatch | null;
  readonly #scan: EffectScan;
  /**
   * Reports the commands that clients' scripts call, which the clients' requests do not show. It slows Redis down, so
   * it starts only once it may be needed, for example when a script mentions a command that can create a consumer. It
   * then runs until the end of the term.
   */
  #monitor: CommandMonitor | null = null;
  #isMonitoring = false;
  #isClosed = false;

  constructor(login: Login, guards: ReadonlySet<Guard>) {
    this.#control = new Control(login);
    this.#keys = new SuspectKeys(guards);
    this.#consumers = guards.has('consumers') ? new ConsumerWatch() : null;
    const names = [...SuspectKeys.NAMES, ...ConsumerWatch.NAMES];
    this.#scan = new EffectScan(
      guards.has('trim') || guards.has('empty-node') ? names : names.filter((name) => name !== 'xadd'),
    );
  }

  /**
   * Deals with the scripts and functions that Redis loaded before this term, because this class has not inspected them:
   * - Empties Redis's script cache, so that clients must send their scripts again.
   * - Starts the monitor if a stored function mentions a command that can create a consumer.
   *
   * Must resolve before the first request is served.
   */
  async start(): Promise<void> {
    // The server's configuration may have disabled these commands, so "unknown command" is not an error.
    const ask = (...words: readonly string[]): Promise<unknown> =>
      this.#control
        .retry(resp.command(...words))
        .catch((error: Error) => (/^ERR unknown/.test(error.message) ? null : Promise.reject(error)));
    const [, libraries] = await Promise.all([ask('SCRIPT', 'FLUSH'), ask('FUNCTION', 'LIST', 'WITHCODE')]);
    if (MENTION.test(String(libraries))) await this.#startMonitor();
  }

  /**
   * Sends a PING, so that Redis does not close the connection as idle. Reconnecting would fail if the server has
   * reached `maxclients`.
   */
  keepAlive(): void {
    this.#control.call('PING').catch(() => {}); // if the failure persists, `run` rejects later
  }

  close(): void {
    this.#isClosed = true;
    this.#control.close();
    this.#monitor?.close();
  }

  /**
   * Returns a function that inspects the requests of one client connection. Pass it every request before forwarding the
   * request to the server. If it returns a promise, wait before forwarding, and do not forward if the promise rejects.
   */
  watch(): (requests: Buffer) => Promise<void> | null {
    const hides = this.#consumers?.watch();
    return (requests) => (hides?.(requests) === true && !this.#isMonitoring ? this.#startMonitor() : null);
  }

  async #startMonitor(): Promise<void> {
    if (this.#isClosed) return;
    this.#monitor ??= new CommandMonitor(this.#control.login, CONSUMING, (...heard) =>
      this.#consumers?.executed(...heard),
    );
    try {
      await this.#monitor.started;
      this.#isMonitoring = true;
    } catch (error) {
      this.#monitor = null;
      throw error;
    }
  }

  /**
   * Waits until the monitor has reported all executed commands. Must be awaited before `see`. Returns null if no
   * monitor runs. Rejects if the monitor may have missed a command, because replication may then not be exact.
   */
  catchUp(): Promise<void> | null {
    if (!this.#isMonitoring) return null;
    return this.#monitor!.catchUp().catch((error: unknown) => (this.#isClosed ? undefined : Promise.reject(error)));
  }

  /**
   * Scans effects for changes that need a repair. The caller must pass all effects in order, and must not split an
   * effect between two calls.
   */
  see(effects: readonly Buffer[]): void {
    if (effects.length === 0) return;
    for (const effect of this.#scan.find(joined(effects))) {
      this.#keys.see(effect);
      this.#consumers?.see(effect);
    }
    this.#keys.repaired();
  }

  /** Whether there may be something to repair. */
  get isDue(): boolean {
    return !this.#keys.isEmpty || this.#consumers?.isEmpty === false;
  }

  /** The keys that may differ on other servers until `run` is called. They are Latin-1 strings, from all databases. */
  get unrepairedKeys(): ReadonlySet<string> {
    return new Set([...this.#keys.differing, ...(this.#consumers?.streams ?? [])]);
  }

  /** Runs the repair scripts for everything found so far. Resolves when the server has executed them. */
  async run(): Promise<void> {
    const call = (bytes: Buffer): Promise<unknown> => this.#control.retry(bytes);
    // Ignore an error reply to the script that repairs consumers. If `run` rejected, the worker would abandon its Redis
    // server. Any client can trigger the script, and a client must not be able to bring the server down that way.
    const ask = (bytes: Buffer): Promise<unknown> =>
      call(bytes).catch((error: unknown) => (error instanceof Refusal ? null : Promise.reject(error)));
    await Promise.all([...this.#keys.take().map(call), this.#consumers?.repair(ask)]);
  }
}
