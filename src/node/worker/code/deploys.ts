/**
 * Decides which code the cluster's state machine runs. The log is the authority: a code upgrade entry, also called an
 * order, makes all workers change their code at the same index. While this worker leads, this file:
 * - records the code's identity in the log before the first command, which is called naming the machine;
 * - deploys new code automatically once all workers have been restarted with it, and none is absent (absent-workers.ts);
 * - carries out the steps of an operator's `scriptorium upgrade-code`;
 * - keeps the bundle of the running code stored on the scribes, and all bundles signed under the newest secret.
 *
 * An automatic deploy upgrades only to code that has passed a dry run on a copy of the state (dry-run.ts).
 *
 * An operator's upgrade does not restart the workers, so an automatic deploy would bring back the code that they were
 * started with. To prevent this, the operator's code upgrade lists the replaced code in its field `overrides`. Code in
 * that list is not deployed automatically.
 */

import { FAILING_JOB, HELD_DEPLOY } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { announceChange } from '../../../base/changes.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { isShortage } from '../../../base/shortage.ts';
import { assert } from '../../../core/assert.ts';
import type { CodeUpgrade, MachineCode } from '../../../core/types.ts';
import type { PeerAnswer } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { CodeUpgradeStep, DryRunResult } from '../../../wire/client-protocol.ts';
import { HEX_128, MAX_OVERRIDES } from '../../../wire/fields.ts';
import { isSameCode, type OfferedCode, versionOf } from '../../machine/code.ts';
import type { MachineHost } from '../../machine/host.ts';
import { EXCUSED_MILLIS } from '../health/planned-stops.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Services } from '../services.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';
import { absentWorkers } from './absent-workers.ts';
import { type BundlePlace, signAllBundles, storeBundle } from './bundles.ts';
import {
  dryRunQueryOf,
  dryRunWithQuery,
  type HoldWrites,
  tryCode,
  tryOnLastState,
  verifyOldCode,
  withReplay,
} from './dry-run.ts';
import { type DeployOutlook, deployOutlook } from './outlook.ts';

const POLL_MILLIS = 500;
/**
 * An automatic deploy waits until this many polls in a row have found that all workers were started with the same code.
 * One poll is not enough, because a new leader may not know all workers at first.
 */
const AGREEING_POLLS = 3;
/**
 * The alarm `held-deploy` is raised when absent workers have held a deploy back for this long. Nodes that have said
 * goodbye get EXCUSED_MILLIS.
 */
const HELD_ALARM_MILLIS = 15_000;
/** Bounds of the pause after a failed deploy. The pause doubles each time, because each attempt copies the state. */
const MIN_RETRY_MILLIS = 2000;
const MAX_RETRY_MILLIS = 600_000;

/**
 * Rethrows an error with its outcome changed to `not-executed`. Use it for steps that precede the code upgrade, such as
 * taking a snapshot. Whatever the outcome of such a step was, the upgrade itself was not executed.
 */
function notOrdered(cause: unknown): never {
  throw isScriptoriumError(cause)
    ? new ScriptoriumError(cause.code, cause.message, { outcome: 'not-executed' })
    : cause;
}

const startedCodesIn = (answers: readonly PeerAnswer<WorkerStatus>[]): readonly string[] =>
  answers.map(({ status }) => status.startedCode).filter((hash) => HEX_128.test(hash));

export class Deploys {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #services: Pick<Services, 'indispensable'>;
  readonly #polls: PeriodicTask;
  #isNaming = false;
  /** Number of polls in a row in which all workers wanted the same new code. */
  #agreeing = 0;
  /**
   * The key (see `#keyOf`) of the code that was last stored on the scribes, or null if the code must be stored again.
   */
  #stored: string | null = null;
  /** The key (see `#keyOf`) of the running code when `signAllBundles` last succeeded, or null if it must run again. */
  #signed: string | null = null;
  /** The earliest time for the next attempt to store the running code, on the monotonic clock. */
  #storeAt = 0;
  /** The key (see `#keyOf`) of the running code when `#verify` last succeeded; null until then. */
  #verified: string | null = null;
  readonly #unwatch: (() => void) | undefined;
  /** Number of deploys that hold writes back. It is a count, so that one deploy cannot end the hold of another. */
  #holds = 0;
  /** The addresses of the absent workers, while nothing else holds an automatic deploy back; otherwise null. */
  #absent: { readonly addresses: readonly string[]; readonly since: number; readonly isPlanned: boolean } | null = null;
  #refusal: { readonly message: string; readonly pauseMillis: number; readonly at: number } | null = null;

  constructor(worker: RunningWorker, snapshots: Snapshots, services: Pick<Services, 'indispensable'>) {
    this.#services = services;
    this.#worker = worker;
    this.#snapshots = snapshots;
    const failure = 'the worker cannot check whether new code needs to be deployed';
    this.#polls = periodicJob(worker.alarms, failure, POLL_MILLIS, () => this.#poll(), {
      wakeups: worker.options.wakeups,
      isAllowed: () => worker.host.isNamed && this.#wanted === null && !this.#mustStore,
    });
    this.#unwatch = worker.options.access.security?.credentials?.onChange(() => {
      this.#stored = null;
      this.#signed = null;
      worker.options.wakeups.wake();
    });
  }

  stop(): void {
    this.#polls.stop();
    this.#unwatch?.();
  }

  /** True while new commands must wait, so that new code can be tested on the state after the log's last entry. */
  get holdsWrites(): boolean {
    return this.#holds > 0;
  }

  /** See `WorkerStatus.isCodeSigned`. */
  get isCodeSigned(): boolean {
    return this.#isInCharge && this.#signed === this.#keyOf(this.#worker.host.code);
  }

  get status(): WorkerStatus['deploy'] {
    const { host } = this.#worker;
    const refusal = this.#refusal?.message ?? null;
    if (!host.isNamed) return refusal === null ? null : { wanted: host.code.hash, refusal };
    const wanted = this.#wanted;
    if (wanted === null || isSameCode(wanted, host.code)) return null;
    return { wanted: wanted.hash, refusal, ...(this.#absent && { waitsFor: this.#absent.addresses }) };
  }

  /** Finds out what the deploy of this worker's own code waits for. Call this only while other code runs. */
  outlook(): Promise<DeployOutlook> {
    return deployOutlook(this.#worker, this.status);
  }

  async dryRun({ file, hash, settings }: OfferedCode, query: Uint8Array): Promise<DryRunResult> {
    const to = { file, hash };
    await this.#thread.library.programOf({ ...to, settings });
    return await dryRunWithQuery(this.#worker, this.#snapshots, to, this.#services.indispensable, query);
  }

  /**
   * Records the state machine's code in the log, if this worker leads and the log names no code yet. Call this whenever
   * the worker may have become ready to lead: after its role has changed, or after it has applied entries.
   */
  changed(): void {
    void this.#nameMachine();
  }

  /**
   * Carries out one step of an operator's deploy.
   * @param step - One of:
   *   - `try`: runs the dry run.
   *   - `order`: appends the code upgrade.
   *   - `replay`: appends a code upgrade that makes the workers replay the log with the new code.
   * @param condition - For `order`: a query that the new code must answer without an error on the newest state.
   */
  async upgradeCode(
    { file, hash, settings }: OfferedCode,
    step: CodeUpgradeStep,
    condition?: Uint8Array,
  ): Promise<void> {
    const { code, library } = this.#thread;
    // The code library caches the program, so the steps below need only its hash.
    await library.programOf({ file, hash, settings });
    if (step === 'try') return await this.#try({ file, hash });
    const started = (await this.#startedCodes()).map((startedHash) => ({ file: library.own.file, hash: startedHash }));
    // The newest versions come first, so that a full list forgets the oldest, which no worker is likely to start with.
    const named = [library.own, ...started, { file: code.file, hash: code.hash }, ...(code.overrides ?? [])];
    const overrides = named.filter((entry, at) => named.findIndex((other) => isSameCode(other, entry)) === at);
    const to = { file, hash, overrides: overrides.slice(0, MAX_OVERRIDES) };
    if (step === 'replay') return await this.#replay(to);
    // A snapshot of the running code must be verified before the upgrade. The step `try` has done so only if this
    // worker was already the leader then.
    if (this.#verified !== this.#keyOf(code)) await this.#verify(to).catch(notOrdered);
    await this.#store(to);
    await this.#order(to, condition);
  }

  /** The state machine's host, for an operator's deploy. Only an automatic deploy may upgrade a built-in machine. */
  get #thread(): MachineHost {
    const thread = this.#worker.host.asThread();
    if (versionOf(thread.code) === null) return thread;
    throw new ScriptoriumError('CHANGE_REFUSED', `the code of the built-in ${thread.machineName} cannot be replaced`);
  }

  /**
   * Returns this worker's own code (the code that it was started with) if it should be deployed, and otherwise null.
   * - If the cluster runs other code, the own code should be deployed, unless it is listed in `overrides`.
   * - If the cluster already runs the own code, it should be deployed again only to clear a remaining `overrides` list.
   */
  get #wanted(): MachineCode | null {
    const logged = this.#worker.host.loggedCode;
    if (logged === null) return null;
    const { library } = this.#worker.host.asThread();
    const { own } = library;
    if (isSameCode(own, logged)) return logged.overrides === undefined ? null : own;
    const isOverridden = logged.overrides?.some((code) => library.isOwnSource(code)) === true;
    return isOverridden && !library.isOwnSource(logged) ? null : own;
  }

  /** Whether this worker leads, and has applied all entries from the terms of earlier leaders. */
  get #isInCharge(): boolean {
    const { driver, options, signal } = this.#worker;
    const isServing = !signal.aborted && options.poison.stuckAt === null && driver.core.missingEntry === null;
    return isServing && driver.core.role === 'leader' && driver.appliedTerm === driver.core.term;
  }

  async #poll(): Promise<void> {
    if (!this.#worker.host.isNamed) return await this.#nameMachine();
    const wanted = this.#wanted;
    if (wanted === null) this.#noteAbsent([]);
    this.#agreeing = wanted !== null && (await this.#allWant(wanted)) ? this.#agreeing + 1 : 0;
    if (this.#agreeing === 0) this.#refusal = null;
    const isDue = this.#refusal === null || systemClock.now() >= this.#refusal.at + this.#refusal.pauseMillis;
    if (wanted !== null && this.#agreeing >= AGREEING_POLLS && isDue) await this.#attempt(() => this.#deploy(wanted));
    await this.#keepStored();
  }

  /**
   * Stores the running code on the scribes again after the term, the members or the TLS credentials have changed. The
   * scribes may have lost the bundle, or its signer or the signer's authority may soon be distrusted. For the latter
   * reason, all earlier code is signed anew too.
   */
  async #keepStored(): Promise<void> {
    const { host, alarms, driver } = this.#worker;
    const failure = 'the worker cannot store the running code on the scribes';
    const key = this.#keyOf(host.code);
    if (!this.#mustStore) return alarms.clear(FAILING_JOB, failure);
    if (systemClock.now() < this.#storeAt) return;
    this.#storeAt = systemClock.now() + MIN_RETRY_MILLIS;
    const store = async (): Promise<void> => {
      if (key !== this.#stored) await this.#store(host.code);
      await signAllBundles(this.#place, driver.core.configuration.configuration);
      this.#signed = key;
    };
    await alarms.attempt(FAILING_JOB, failure, store).catch(() => {});
  }

  get #mustStore(): boolean {
    const key = this.#keyOf(this.#worker.host.code);
    return this.#isInCharge && (key !== this.#stored || key !== this.#signed);
  }

  get #place(): BundlePlace {
    const { members, options, signal } = this.#worker;
    return { access: options.access, scribes: members.voterAddresses, signal };
  }

  /** Returns a cache key that changes with the term, the cluster's configuration and the code. */
  #keyOf({ hash }: MachineCode): string {
    const { term, configuration } = this.#worker.driver.core;
    return `${term} ${configuration.id.index} ${hash}`;
  }

  async #store(code: MachineCode): Promise<void> {
    const { host, driver } = this.#worker;
    const key = this.#keyOf(code);
    const program = await host.programOf(code);
    if (program !== null && 'text' in program)
      await storeBundle(this.#place, driver.core.configuration.configuration, program);
    this.#stored = key;
  }

  /**
   * Dry-runs the new code `to` on a copy of the state, and rejects if it fails. A leader also verifies a snapshot of
   * the running code, and stores `to` on the scribes.
   */
  async #try(to: MachineCode): Promise<void> {
    const isLeader = this.#isInCharge;
    await this.#worker.host.programOf(to);
    await tryCode(this.#worker, this.#snapshots, to, this.#services.indispensable);
    if (!isLeader) return;
    await this.#verify(to);
    await this.#store(to);
  }

  /**
   * Takes a snapshot with the running code, and verifies it. The new code, `to`, will start from such a snapshot, so
   * any state that the snapshot leaves out would be lost in the upgrade.
   */
  async #verify(to: MachineCode): Promise<void> {
    const key = this.#keyOf(this.#worker.host.code);
    await verifyOldCode(this.#snapshots, to);
    this.#verified = key;
  }

  /**
   * Deploys the new code, `to`, without a snapshot of the running code. First, a copy of the state machine replays the
   * log with the new code. The code upgrade is appended only if the copy gives the same results as the live state, up
   * to the last entry. All workers then rebuild their state with the new code.
   */
  async #replay(to: MachineCode): Promise<void> {
    const { driver, host } = this.#worker;
    if (!this.#isInCharge) throw driver.notLeader();
    const from = { file: host.code.file, hash: host.code.hash };
    await withReplay(this.#worker, this.#snapshots, { from, to }, this.#services.indispensable, async (compare) => {
      await this.#store(to);
      await this.#orderAfter((holdWrites) => holdWrites(compare), { from, to, replays: true });
    });
  }

  /**
   * Runs `check`, and then appends `codeUpgrade`. If `check` calls `holdWrites`, new commands wait from that call until
   * the upgrade has finished.
   */
  async #orderAfter(check: (holdWrites: HoldWrites) => Promise<void>, codeUpgrade: CodeUpgrade): Promise<void> {
    const { driver, adminCommands } = this.#worker;
    let heldTerm: number | undefined;
    try {
      await check(async (follow) => {
        assert(heldTerm === undefined, 'a deploy holds writes at most once');
        this.#holds++;
        heldTerm = driver.core.term;
        // Batches may have been in flight when the hold began. `follow` applies committed entries to the copy of the
        // state, so repeat it until the copy has reached the end of the log.
        for (let reached = 0; reached !== driver.core.tail.index; reached = await follow())
          if (!this.#isInCharge) throw driver.notLeader();
      });
      // If the term has changed, another leader may have appended commands despite the hold.
      if (heldTerm !== undefined && heldTerm !== driver.core.term) throw driver.notLeader();
      await adminCommands.upgradeCode(codeUpgrade);
    } finally {
      assert(heldTerm === undefined || this.#holds > 0, 'writes stay held until the code upgrade has ended');
      if (heldTerm !== undefined && --this.#holds === 0) driver.step({ kind: 'tick' });
    }
  }

  async #nameMachine(): Promise<void> {
    const { host, adminCommands } = this.#worker;
    if (host.isNamed || this.#isNaming || !this.#isInCharge) return;
    const { naming } = host;
    if (naming === null) return;
    this.#isNaming = true;
    await this.#attempt(async () => {
      await this.#store(host.code);
      await adminCommands.upgradeCode(naming);
    });
    this.#isNaming = false;
  }

  /** Runs an automatic deploy of `to`, the code that all workers were started with. */
  async #deploy(to: MachineCode): Promise<void> {
    const { host } = this.#worker;
    if (isSameCode(host.code, to)) return await this.#order(to);
    await this.#try(to);
    // During the dry run, an operator may have upgraded to other code.
    if (!(await this.#allWant(to)) || this.#wanted === null) return;
    await this.#order(to);
    // Take a snapshot, so that starting workers no longer need the old code. A failure shows in `status`.
    this.#snapshots.order(0).catch(() => {});
  }

  /**
   * Tests the new code, `to`, one last time, and then appends its code upgrade. The test runs one query on a copy of
   * the newest state, and fails if the query throws.
   * @param condition - The query for the test. Only typed machines have a default query. Other state machines are
   *   tested only if `condition` is given.
   */
  async #order(to: MachineCode, condition?: Uint8Array): Promise<void> {
    const { host } = this.#worker;
    const from = { file: host.code.file, hash: host.code.hash };
    // The test is needed because the new code's migration may throw on data that was written after the dry run. The
    // upgrade would then be a poison entry.
    const query = condition ?? (isSameCode(from, to) ? undefined : await dryRunQueryOf(host.asThread(), to));
    const check = async (holdWrites: HoldWrites): Promise<void> => {
      if (query !== undefined)
        await tryOnLastState(this.#worker, this.#snapshots, to, query, holdWrites).catch(notOrdered);
    };
    await this.#orderAfter(check, { from, to });
    if (isSameCode(host.code, to)) return;
    const message = `another code upgrade was applied first; the cluster now runs ${host.code.file}`;
    throw new ScriptoriumError('CHANGE_REFUSED', message);
  }

  /** Runs an automatic deploy step. A failure is logged, shown in the status, and delays the next attempt. */
  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#refusal = null;
    } catch (error) {
      if (!this.#isInCharge) return; // The next leader will try again.
      const message = error instanceof Error ? error.message : String(error);
      if (message !== this.#refusal?.message)
        this.#worker.options.readiness.logFailedWork(
          'error',
          { error: message },
          'the code that the workers were started with was not deployed; the leader will try again',
        );
      const doubled = Math.min(MAX_RETRY_MILLIS, 2 * (this.#refusal?.pauseMillis ?? MIN_RETRY_MILLIS / 2));
      const pauseMillis = isShortage(error) ? MIN_RETRY_MILLIS : doubled;
      this.#refusal = { message, pauseMillis, at: systemClock.now() };
    }
    announceChange();
  }

  /** Whether this worker is in charge, and all other workers are there and were started with this code. */
  async #allWant({ hash }: MachineCode): Promise<boolean> {
    const { peers, learners } = this.#worker;
    const answers = this.#isInCharge ? await peers.workers(learners()) : null;
    const agree = answers !== null && startedCodesIn(answers).every((started) => started === hash);
    const answering = answers?.map(({ address }) => address) ?? [];
    const absent = agree ? await absentWorkers(this.#worker, answering) : [];
    this.#noteAbsent(absent);
    return agree && absent.length === 0 && this.#isInCharge;
  }

  /** Whether the node at `address` was stopped on purpose a moment ago. */
  #hasSaidGoodbye(address: string): boolean {
    const { driver, options } = this.#worker;
    return driver.clusterView.scribes.some(
      (scribe) => scribe.address === address && options.readiness.plannedStops.excuses(scribe.storageUuid),
    );
  }

  /** Records which workers hold the deploy back, and raises or clears the alarm about them. */
  #noteAbsent(addresses: readonly string[]): void {
    const { alarms } = this.#worker;
    const since = this.#absent?.since ?? systemClock.now();
    const isPlanned = this.#absent?.isPlanned === true || addresses.every((address) => this.#hasSaidGoodbye(address));
    this.#absent = addresses.length === 0 ? null : { addresses, since, isPlanned };
    const alarmMillis = isPlanned ? EXCUSED_MILLIS : HELD_ALARM_MILLIS;
    // There is no status if the deploy would only clear `overrides`. Nobody waits for such a deploy.
    const waiting = this.#absent !== null && systemClock.now() - since >= alarmMillis ? this.status : null;
    if (waiting === null) alarms.clear(HELD_DEPLOY);
    else {
      const why = `no worker answers at ${addresses.join(', ')}`;
      alarms.raise(HELD_DEPLOY, `the code ${waiting.wanted.slice(0, 6)} is not deployed, because ${why}`);
    }
  }

  /**
   * Returns the hashes of the code that the other workers were started with. Workers that do not answer are left out.
   * An operator's upgrade does not wait for them: such a worker runs the code that the log names when it comes back.
   */
  async #startedCodes(): Promise<readonly string[]> {
    const { peers, learners } = this.#worker;
    return startedCodesIn(await peers.workers(learners()));
  }
}
