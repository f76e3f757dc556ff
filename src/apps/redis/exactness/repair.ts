/** Has the leader's server replicate what its effects leave out, before the replies that show it are released. */
import { command } from '../../resp/encode.ts';
import { Control, Refusal } from '../process/control.ts';
import type { Login } from '../process/login.ts';
import { CommandMonitor } from './command-monitor.ts';
import { CONSUMING, ConsumerWatch, MENTION } from './consumer-watch.ts';
import { EffectScan, joined } from './effect-scan.ts';
import { SuspectKeys } from './suspect-keys.ts';
import type { Guard } from './table.ts';

export class Repair {
  /** Its scripts write, so they wait while writes are paused. The command that ends the pause must not be queued behind them. */
  readonly #control: Control;
  readonly #keys: SuspectKeys;
  readonly #consumers: ConsumerWatch | null;
  readonly #scan: EffectScan;
  /** Runs from the first mention of a consuming command in a script to the end of the term. */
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

  /** Must have resolved before the first request. Scripts and functions from before were not seen in any. */
  async start(): Promise<void> {
    // A configuration may have taken these commands away.
    const ask = (...words: readonly string[]): Promise<unknown> =>
      this.#control
        .retry(command(...words))
        .catch((error: Error) => (/^ERR unknown/.test(error.message) ? null : Promise.reject(error)));
    const [, libraries] = await Promise.all([ask('SCRIPT', 'FLUSH'), ask('FUNCTION', 'LIST', 'WITHCODE')]);
    if (MENTION.test(String(libraries))) await this.#startMonitor();
  }

  /** Keeps the connection open: a server that is full of clients would give it no new one. */
  keepAlive(): void {
    this.#control.call('PING').catch(() => {}); // a failure that lasts shows in `run`
  }

  close(): void {
    this.#isClosed = true;
    this.#control.close();
    this.#monitor?.close();
  }

  /**
   * Returns a function that must see all requests of one connection before the server does. If that returns a promise, they must
   * wait for it, and must not be executed if it rejects.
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

  /** Must be awaited before `see`; null if there is nothing to wait for. Rejects if the server's state can no longer be made exact. */
  catchUp(): Promise<void> | null {
    if (!this.#isMonitoring) return null;
    return this.#monitor!.catchUp().catch((error: unknown) => (this.#isClosed ? undefined : Promise.reject(error)));
  }

  /** Must get all effects in order, each time up to the end of a command. */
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

  /** The keys, as Latin-1 and of any database, that may differ on other servers until `run` is called. */
  get unrepairedKeys(): ReadonlySet<string> {
    return new Set([...this.#keys.differing, ...(this.#consumers?.streams ?? [])]);
  }

  /** Resolves when the server has had the effects that repair all that was seen. */
  async run(): Promise<void> {
    const call = (bytes: Buffer): Promise<unknown> => this.#control.retry(bytes);
    // Any client can cause a guess, so a server that refuses to look must not be given up for it.
    const ask = (bytes: Buffer): Promise<unknown> =>
      call(bytes).catch((error: unknown) => (error instanceof Refusal ? null : Promise.reject(error)));
    await Promise.all([...this.#keys.take().map(call), this.#consumers?.repair(ask)]);
  }
}
