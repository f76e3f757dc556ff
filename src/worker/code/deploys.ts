/**
 * While this worker leads, sees that the log names the code before the first command, and deploys the code that all workers
 * were started with. It must never order code that has not taken over a copy of the state, unless an operator does.
 */
import { systemClock } from '../../base/clock.ts';
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { MachineCode } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { isSameCode, namingCommand, versionOf } from '../../machine/code.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { WorkerStatus } from '../../status/status.ts';
import { MAX_OVERRIDES } from '../../wire/batch/machine-code.ts';
import { HEX_128 } from '../../wire/fields.ts';
import { onlyByEngine, type RunningWorker } from '../running-worker.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

const POLL_MILLIS = 500;
/** A new leader has not heard of all workers yet, so they must agree in this many polls in a row. */
const AGREEING_POLLS = 3;
/** A trial costs a copy of the state, so the pause after a refusal doubles. */
const MIN_RETRY_MILLIS = 2000;
const MAX_RETRY_MILLIS = 600_000;

export class Deploys {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #polls: PeriodicTask;
  #isNaming = false;
  #agreeing = 0;
  #refusal: { readonly message: string; readonly pauseMillis: number; readonly at: number } | null = null;

  constructor(worker: RunningWorker, snapshots: Snapshots) {
    this.#worker = worker;
    this.#snapshots = snapshots;
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(worker.options.log));
  }

  stop(): void {
    this.#polls.stop();
  }

  get status(): WorkerStatus['deploy'] {
    const { host } = this.#worker;
    const refusal = this.#refusal?.message ?? null;
    if (!host.isNamed) return refusal === null ? null : { wanted: host.code.hash, refusal };
    const wanted = this.#wanted;
    return wanted === null || isSameCode(wanted, host.code) ? null : { wanted: wanted.hash, refusal };
  }

  /** The role has changed, or entries are applied while proposals wait for the name. */
  changed(): void {
    void this.#nameMachine();
  }

  /** Resolves if `to` takes over a copy of the state. Rejects with the reason if not. */
  async trySwap(to: MachineCode): Promise<void> {
    await this.#snapshots.withCopy((copy) => copy.tryCode(to));
  }

  /** An operator's order. It stays in force although workers are started with the code that they name now. */
  async swap(to: MachineCode): Promise<void> {
    const { code, library } = this.#thread;
    const started = (await this.#startedCodes()).map((hash) => ({ file: library.own.file, hash }));
    const named = [library.own, ...started, ...(code.overrides ?? []), { file: code.file, hash: code.hash }];
    const overrides = named.filter((one, position) => named.findIndex((it) => isSameCode(it, one)) === position);
    await this.#order({ file: to.file, hash: to.hash, overrides: overrides.slice(0, MAX_OVERRIDES) });
  }

  get #thread(): MachineHost {
    const { thread, host } = this.#worker;
    if (thread === null) throw onlyByEngine(host.machineName);
    if (versionOf(thread.code) === null) return thread;
    throw new ScriptoriumError('CHANGE_REFUSED', `the ${host.machineName} of this program cannot be replaced`);
  }

  /** This worker's own code if the log does not name it. Once command lines have caught up with a swap, it overrides nothing. */
  get #wanted(): MachineCode | null {
    const logged = this.#worker.thread?.loggedCode ?? null;
    if (logged === null || versionOf(logged) !== null) return null;
    const { own } = this.#thread.library;
    if (isSameCode(own, logged)) return logged.overrides !== undefined && own.file === logged.file ? own : null;
    return logged.overrides?.some((one) => isSameCode(one, own)) === true ? null : own;
  }

  /** Whether this worker leads, and has applied all that it took over from earlier leaders. */
  get #isInCharge(): boolean {
    const { driver, options, signal } = this.#worker;
    const isServing = !signal.aborted && options.poison.stuckAt === null && driver.core.missingEntry === null;
    return isServing && driver.core.role === 'leader' && driver.appliedTerm === driver.core.term;
  }

  async #poll(): Promise<void> {
    if (!this.#worker.host.isNamed) return await this.#nameMachine();
    const wanted = this.#wanted;
    this.#agreeing = wanted !== null && (await this.#allWant(wanted)) ? this.#agreeing + 1 : 0;
    if (this.#agreeing === 0) this.#refusal = null;
    const isDue = this.#refusal === null || systemClock.now() >= this.#refusal.at + this.#refusal.pauseMillis;
    if (wanted !== null && this.#agreeing >= AGREEING_POLLS && isDue) await this.#attempt(() => this.#deploy(wanted));
  }

  async #nameMachine(): Promise<void> {
    const { host, thread, driver } = this.#worker;
    if (host.isNamed || this.#isNaming || !this.#isInCharge) return;
    this.#isNaming = true;
    await this.#attempt(async () => {
      await driver.swap(namingCommand(host.machineName, thread?.code));
    });
    this.#isNaming = false;
  }

  async #deploy(to: MachineCode): Promise<void> {
    const { host } = this.#worker;
    if (!isSameCode(host.code, to)) await this.trySwap(to);
    if (await this.#allWant(to)) await this.#order(to);
  }

  async #order(to: MachineCode): Promise<void> {
    const { host, driver } = this.#worker;
    await driver.swap({ from: { file: host.code.file, hash: host.code.hash }, to });
    if (isSameCode(host.code, to)) return;
    const message = `another order came first; the state machine is ${host.code.file} now`;
    throw new ScriptoriumError('CHANGE_REFUSED', message);
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#refusal = null;
    } catch (error) {
      if (!this.#isInCharge) return; // the next leader tries
      const message = error instanceof Error ? error.message : String(error);
      if (message !== this.#refusal?.message)
        this.#worker.options.log.error(
          { error: message },
          'the code that the workers were started with is not deployed',
        );
      const pauseMillis = Math.min(MAX_RETRY_MILLIS, 2 * (this.#refusal?.pauseMillis ?? MIN_RETRY_MILLIS / 2));
      this.#refusal = { message, pauseMillis, at: systemClock.now() };
    }
  }

  async #allWant({ hash }: MachineCode): Promise<boolean> {
    return this.#isInCharge && (await this.#startedCodes()).every((started) => started === hash) && this.#isInCharge;
  }

  /** Of the other workers. A silent one has no say: it runs whatever the log names when it comes back. */
  async #startedCodes(): Promise<readonly string[]> {
    const { peers, followers } = this.#worker;
    const hashes = (await peers.workers(followers())).map(({ status }) => status.startedCode);
    return hashes.filter((hash) => HEX_128.test(hash));
  }
}
