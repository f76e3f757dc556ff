/** Has the leader's server replicate what its effects leave out, before the replies that show it are released. */
import { Control, Refusal } from '../process/control.ts';
import type { Login } from '../process/login.ts';
import { ConsumerWatch } from './consumer-watch.ts';
import { EffectScan, joined } from './effect-scan.ts';
import { SuspectKeys } from './suspect-keys.ts';
import type { Guard } from './table.ts';

export class Repair {
  /** Its scripts write, so they wait while writes are paused. The command that ends the pause must not be queued behind them. */
  readonly #control: Control;
  readonly #keys: SuspectKeys;
  readonly #consumers: ConsumerWatch | null;
  readonly #scan: EffectScan;

  constructor(login: Login, guards: ReadonlySet<Guard>) {
    this.#control = new Control(login);
    this.#keys = new SuspectKeys(guards);
    this.#consumers = guards.has('consumers') ? new ConsumerWatch() : null;
    const names = [...SuspectKeys.NAMES, ...ConsumerWatch.NAMES];
    this.#scan = new EffectScan(
      guards.has('trim') || guards.has('empty-node') ? names : names.filter((name) => name !== 'xadd'),
    );
  }

  /** Opens the connection, and keeps it open: a server that is full of clients would give it no new one. */
  keepAlive(): void {
    this.#control.call('PING').catch(() => {}); // a failure that lasts shows in `run`
  }

  close(): void {
    this.#control.close();
  }

  /** Returns a function that must see all requests of one connection. */
  watch(): (requests: Buffer) => void {
    return this.#consumers?.watch() ?? (() => {});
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
