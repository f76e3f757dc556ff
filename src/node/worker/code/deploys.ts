/**
 * While this worker leads, sees that the log names the code before the first command, and deploys the code that all workers
 * were started with. It must never order code that has not taken over a copy of the state, unless an operator does.
 */

import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { announceChange } from '../../../base/changes.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { CodeUpgrade, MachineCode } from '../../../core/types.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { CodeUpgradeStep, DryRunResult } from '../../../wire/client-protocol.ts';
import { HEX_128, MAX_OVERRIDES } from '../../../wire/fields.ts';
import { isSameCode, type OfferedCode, versionOf } from '../../machine/code.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Services } from '../services.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';
import { storeBundle } from './bundles.ts';
import {
  dryRunQueryOf,
  dryRunWithQuery,
  type HoldWrites,
  tryCode,
  tryOnLastState,
  verifyOldCode,
  withReplay,
} from './dry-run.ts';

const POLL_MILLIS = 500;
/** A new leader has not heard of all workers yet, so they must agree in this many polls in a row. */
const AGREEING_POLLS = 3;
/** A dry run costs a copy of the state, so the pause after a refusal doubles. */
const MIN_RETRY_MILLIS = 2000;
const MAX_RETRY_MILLIS = 600_000;

/** The outcome of such an error is that of a snapshot, not of the order. */
function notOrdered(cause: unknown): never {
  throw isScriptoriumError(cause)
    ? new ScriptoriumError(cause.code, cause.message, { outcome: 'not-executed' })
    : cause;
}

export class Deploys {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #services: Pick<Services, 'indispensable'>;
  readonly #polls: PeriodicTask;
  #isNaming = false;
  #agreeing = 0;
  /** For which term, members and code the bundle is known to be on the scribes. */
  #stored: string | null = null;
  #storeAt = 0;
  /** For which of these a dry run has shown that the running code passes on its whole state. */
  #verified: string | null = null;
  readonly #unwatch: (() => void) | undefined;
  /** A count, since one order must not end the hold of another. */
  #holds = 0;
  #refusal: { readonly message: string; readonly pauseMillis: number; readonly at: number } | null = null;

  constructor(worker: RunningWorker, snapshots: Snapshots, services: Pick<Services, 'indispensable'>) {
    this.#services = services;
    this.#worker = worker;
    this.#snapshots = snapshots;
    this.#polls = periodicJob(worker.alarms, 'it cannot tell whether code is to be deployed', POLL_MILLIS, () =>
      this.#poll(),
    );
    this.#unwatch = worker.options.access.security?.credentials?.onChange(() => {
      this.#stored = null;
    });
  }

  stop(): void {
    this.#polls.stop();
    this.#unwatch?.();
  }

  /** True while other code is tried on the last entries. */
  get holdsWrites(): boolean {
    return this.#holds > 0;
  }

  get status(): WorkerStatus['deploy'] {
    const { host } = this.#worker;
    const refusal = this.#refusal?.message ?? null;
    if (!host.isNamed) return refusal === null ? null : { wanted: host.code.hash, refusal };
    const wanted = this.#wanted;
    return wanted === null || isSameCode(wanted, host.code) ? null : { wanted: wanted.hash, refusal };
  }

  async dryRun({ file, hash, settings }: OfferedCode, query: Uint8Array): Promise<DryRunResult> {
    const to = { file, hash };
    await this.#thread.library.programOf({ ...to, settings });
    return await dryRunWithQuery(this.#worker, this.#snapshots, to, this.#services.indispensable, query);
  }

  /** The role has changed, or entries are applied while proposals wait for the name. */
  changed(): void {
    void this.#nameMachine();
  }

  /** An operator's order. It stays in force although workers are started with the code that they name now. */
  async upgradeCode(
    { file, hash, settings }: OfferedCode,
    step: CodeUpgradeStep,
    condition?: Uint8Array,
  ): Promise<void> {
    const { code, library } = this.#thread;
    // The library keeps what it has found, so the steps below need only the hash.
    await library.programOf({ file, hash, settings });
    if (step === 'try') return await this.#try({ file, hash });
    const started = (await this.#startedCodes()).map((one) => ({ file: library.own.file, hash: one }));
    const named = [library.own, ...started, ...(code.overrides ?? []), { file: code.file, hash: code.hash }];
    const overrides = named.filter((one, position) => named.findIndex((it) => isSameCode(it, one)) === position);
    const to = { file, hash, overrides: overrides.slice(0, MAX_OVERRIDES) };
    if (step === 'replay') return await this.#replay(to);
    // The dry run may have met this worker before it was in charge, and then nobody has looked at the old code.
    if (this.#verified !== this.#keyOf(code)) await this.#verify(to).catch(notOrdered);
    await this.#store(to);
    await this.#order(to, condition);
  }

  get #thread(): MachineHost {
    const thread = this.#worker.host.asThread();
    if (versionOf(thread.code) === null) return thread;
    throw new ScriptoriumError('CHANGE_REFUSED', `the ${thread.machineName} of this program cannot be replaced`);
  }

  /** This worker's own code if the log does not name it. Once command lines have caught up with a code upgrade, it overrides nothing. */
  get #wanted(): MachineCode | null {
    const logged = this.#worker.host.loggedCode;
    if (logged === null || versionOf(logged) !== null) return null;
    const { library } = this.#thread;
    const { own } = library;
    if (isSameCode(own, logged)) return logged.overrides === undefined ? null : own;
    const isOverridden = logged.overrides?.some((one) => library.isOwnSource(one)) === true;
    return isOverridden && !library.isOwnSource(logged) ? null : own;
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
    await this.#keepStored();
  }

  /** Signs the running code anew if its signer or authority is going, and stores it again if the scribes have lost it. */
  async #keepStored(): Promise<void> {
    const { host, alarms } = this.#worker;
    const failure = 'it cannot store the running code on the scribes';
    if (this.#keyOf(host.code) === this.#stored || !this.#isInCharge) return alarms.clear(FAILING_JOB, failure);
    if (systemClock.now() < this.#storeAt) return;
    this.#storeAt = systemClock.now() + MIN_RETRY_MILLIS;
    await alarms.attempt(FAILING_JOB, failure, () => this.#store(host.code)).catch(() => {});
  }

  #keyOf({ hash }: MachineCode): string {
    const { term, configuration } = this.#worker.driver.core;
    return `${term} ${configuration.id.index} ${hash}`;
  }

  async #store(code: MachineCode): Promise<void> {
    const { host, driver, members, options, signal } = this.#worker;
    const key = this.#keyOf(code);
    const program = await host.programOf(code);
    if (program !== null && 'text' in program)
      await storeBundle(
        { access: options.access, scribes: members.voterAddresses, signal },
        driver.core.configuration.configuration,
        program,
      );
    this.#stored = key;
  }

  /** Rejects with the reason unless `to` takes over a copy of the state. */
  async #try(to: MachineCode): Promise<void> {
    const isLeader = this.#isInCharge;
    await this.#thread.library.programOf(to);
    await tryCode(this.#worker, this.#snapshots, to, this.#services.indispensable);
    if (!isLeader) return;
    await this.#verify(to);
    await this.#store(to);
  }

  async #verify(to: MachineCode): Promise<void> {
    const key = this.#keyOf(this.#worker.host.code);
    await verifyOldCode(this.#snapshots, to);
    this.#verified = key;
  }

  /** Orders `to` right after the last entry that it has answered like the running code. All workers then restart. */
  async #replay(to: MachineCode): Promise<void> {
    const { driver, host } = this.#worker;
    if (!this.#isInCharge) throw driver.notLeader();
    const from = { file: host.code.file, hash: host.code.hash };
    await withReplay(this.#worker, this.#snapshots, { from, to }, this.#services.indispensable, async (compare) => {
      await this.#store(to);
      await this.#orderAfter((holdWrites) => holdWrites(compare), { from, to, replays: true });
    });
  }

  /** Appends `codeUpgrade` if `check` resolves. From its call of `holdWrites` on, no command comes in between. */
  async #orderAfter(check: (holdWrites: HoldWrites) => Promise<void>, codeUpgrade: CodeUpgrade): Promise<void> {
    const { driver, adminCommands } = this.#worker;
    let heldTerm: number | undefined;
    try {
      await check(async (follow) => {
        this.#holds++;
        heldTerm = driver.core.term;
        // Batches were on their way when the hold began.
        for (let reached = 0; reached !== driver.core.tail.index; reached = await follow())
          if (!this.#isInCharge) throw driver.notLeader();
      });
      // The hold does not bind another worker that has led meanwhile.
      if (heldTerm !== undefined && heldTerm !== driver.core.term) throw driver.notLeader();
      await adminCommands.upgradeCode(codeUpgrade);
    } finally {
      if (heldTerm !== undefined && --this.#holds === 0) driver.step({ kind: 'tick' });
    }
  }

  async #nameMachine(): Promise<void> {
    const { host, adminCommands } = this.#worker;
    if (host.isNamed || this.#isNaming || !this.#isInCharge) return;
    this.#isNaming = true;
    await this.#attempt(async () => {
      await this.#store(host.code);
      await adminCommands.upgradeCode(host.naming);
    });
    this.#isNaming = false;
  }

  async #deploy(to: MachineCode): Promise<void> {
    const { host } = this.#worker;
    if (isSameCode(host.code, to)) return await this.#order(to);
    await this.#try(to);
    // During the dry run, an operator may have upgraded to other code.
    if (!(await this.#allWant(to)) || this.#wanted === null) return;
    await this.#order(to);
    // Workers that start from this snapshot do not need the old code. If it fails, `status` says so.
    this.#snapshots.order(0).catch(() => {});
  }

  /** `condition`: an operator's query, in place of that by which the code tells whether it fits the state. */
  async #order(to: MachineCode, condition?: Uint8Array): Promise<void> {
    const { host } = this.#worker;
    const from = { file: host.code.file, hash: host.code.hash };
    // A migration may throw on what was written since the dry run, and the order would then be a poison entry.
    const query = condition ?? (isSameCode(from, to) ? undefined : await dryRunQueryOf(this.#thread, to));
    const check = async (holdWrites: HoldWrites): Promise<void> => {
      if (query !== undefined)
        await tryOnLastState(this.#worker, this.#snapshots, to, query, holdWrites).catch(notOrdered);
    };
    await this.#orderAfter(check, { from, to });
    if (isSameCode(host.code, to)) return;
    const message = `another order came first; the code is ${host.code.file} now`;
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
    announceChange();
  }

  async #allWant({ hash }: MachineCode): Promise<boolean> {
    return this.#isInCharge && (await this.#startedCodes()).every((started) => started === hash) && this.#isInCharge;
  }

  /** Of the other workers. A silent one has no say: it runs whatever the log names when it comes back. */
  async #startedCodes(): Promise<readonly string[]> {
    const { peers, learners } = this.#worker;
    const hashes = (await peers.workers(learners())).map(({ status }) => status.startedCode);
    return hashes.filter((hash) => HEX_128.test(hash));
  }
}
