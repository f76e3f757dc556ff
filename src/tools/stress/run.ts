/**
 * The main loop of `scriptorium stress`, which checks that a cluster keeps its guarantees under faults, as Jepsen does.
 *
 * A run combines a target with workloads. The target (target.ts) is the cluster under test, and decides which faults
 * occur. There are three kinds of target:
 * - a local cluster (own-cluster.ts, faults.ts);
 * - a fleet of remote hosts (fleet/);
 * - an existing cluster, into which no faults are injected (running-cluster.ts).
 *
 * A workload (workload.ts) is a set of clients that keep reading and writing, and a checker of the answers that they
 * get. There are workloads for the key-value store (store-workload.ts), named logs (logs/), a typed state machine
 * (typed/) and a user's state machine (machine/).
 *
 * The run proceeds in phases. A phase consists of one fault and the recovery from it, and is checked while the next
 * phase runs. At the end, old data is read again, the scribes' logs are compared, and the archive, if there is one, is
 * restored and checked. timeline.ts measures latencies and outages throughout, and report-page.ts presents the result.
 */

import { workerStatus } from '../../net/rpc/status-queries.ts';
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import { overviewOf } from '../../ops/operator/monitor/overview.ts';
import { scriptorium } from '../cluster/command.ts';
import { shardFlagsOf } from '../cluster/local-cluster.ts';
import { until } from '../cluster/until.ts';
import type { Recorded } from '../load/recorder.ts';
import { WrongAnswer } from './answers.ts';
import { HostWatch } from './host-watch.ts';
import { Random } from './random.ts';
import { openInShard, sumOfStats } from './shards.ts';
import { openStore } from './store-workload.ts';
import type { Servers, Stats, Target } from './target.ts';
import { type CallCounts, type FaultRecord, Timeline } from './timeline.ts';
import type { OpenWorkload, Workload, WorkloadContext } from './workload.ts';

export interface StressOptions {
  /** The minimum duration. The run continues beyond it until every kind of fault has been injected once. */
  readonly seconds: number;
  /** Seeds the clients' choice of calls. */
  readonly seed: number;
  /** An empty directory for the history files, in which workloads record their calls and answers. */
  readonly directory: string;
  /** The workloads, which run concurrently. Default: the workload of the key-value store. */
  readonly workloads?: readonly OpenWorkload[];
  readonly onFault?: (fault: FaultRecord) => void;
  /** Called at intervals while one step of the run takes long, so that a slow run can be told from a hung one. */
  readonly onWaiting?: (text: string) => void;
  /** Aborting ends the run early. The calls made until then are still checked. */
  readonly signal?: AbortSignal;
}

interface ServerEvent {
  /** The time of the event, in seconds since the run began. */
  readonly seconds: number;
  readonly kind: string;
  /** A short name of the event. `text` is its full description. */
  readonly label: string;
  readonly text: string;
}

const ANSWER_MILLIS = 2000;
const WAITING_MILLIS = 30_000;

/**
 * Returns the events that the servers recorded during the run, oldest first. They reveal elections, and faults that the
 * run did not inject. A server remembers only its latest events, and none from before a restart.
 */
async function askServerEvents(
  { workers, access }: Target,
  clock: { readonly seconds: number },
): Promise<ServerEvent[]> {
  const asked = clock.seconds;
  const { events } = overviewOf(await new ClusterWatch(ANSWER_MILLIS).poll({ access, scribes: [], workers }));
  return events
    .map(({ ageMillis, kind, label, text }) => ({ seconds: asked - ageMillis / 1000, kind, label, text }))
    .filter(({ seconds, kind }) => seconds >= 0 && kind !== 'outage') // the clients measure outages themselves
    .reverse();
}

export interface StressResult extends Readonly<HostWatch['found']> {
  /** `invalid` if the cluster broke a guarantee, `unknown` if the run could not be checked. */
  readonly verdict: 'valid' | 'invalid' | 'unknown';
  /** Explains why the verdict is not `valid`. Empty if it is. */
  readonly report: string;
  readonly calls: CallCounts;
  readonly stats: Stats;
  readonly phases: number;
  readonly faults: readonly FaultRecord[];
  readonly gaps: Timeline['gaps'];
  readonly events: readonly ServerEvent[];
  readonly recorded: Recorded;
}

/** The exit code of `scriptorium verify` if the logs differ. Any other failure means that it could not compare them. */
const VERIFY_FOUND_WRONG = 5;

class Stress {
  readonly #options: StressOptions;
  readonly #target: Target;
  readonly #timeline = new Timeline((name) => this.#begin(`the fault ${name}`));
  readonly #workloads: Workload[] = [];
  readonly #hosts: HostWatch;
  #verdict: StressResult['verdict'] = 'valid';
  #report = '';
  #phases = 0;
  #restored: Stats | undefined;
  /** What the run is doing now, in words. */
  #step = '';
  #reminder: NodeJS.Timeout | undefined;

  constructor(options: StressOptions, target: Target) {
    this.#options = options;
    this.#target = target;
    this.#hosts = new HostWatch(target);
  }

  async run(): Promise<StressResult> {
    const sampling = setInterval(() => void this.#hosts.sample(this.#timeline.seconds), 1000);
    try {
      this.#begin('the load');
      await Promise.all([this.#open(), this.#hosts.findScribes().then(() => this.#hosts.sample(0))]);
      await this.#unlessItFails(() => this.#runPhases());
      this.#begin('the last reads');
      // Check the last phase even if the cluster did not recover: the answers given until then may have been wrong.
      if (this.#verdict !== 'invalid') await this.#unlessItFails(() => this.#closePhase((it) => it.finish()));
      if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#readAgain(this.#target));
      for (const shard of new Set([0, ...this.#shards]))
        if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#compareLogs(shard));
      if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#restore());
      this.#begin("the check of the cluster's health");
      if (this.#verdict === 'valid') await this.#unlessItFails(async () => this.#target.healthy?.());
    } finally {
      clearInterval(sampling);
      clearInterval(this.#reminder);
      this.#hosts.close();
      await this.#each((it) => it.close(this.#verdict === 'valid'));
    }
    return {
      verdict: this.#verdict,
      report: this.#report,
      calls: this.#timeline.calls,
      stats: { ...sumOfStats(this.#workloads.map((it) => it.stats())), ...this.#target.stats?.(), ...this.#restored },
      phases: this.#phases,
      faults: this.#timeline.faults,
      gaps: this.#timeline.gaps,
      recorded: this.#timeline.finish(),
      ...this.#hosts.found,
      events: await askServerEvents(this.#target, this.#timeline),
    };
  }

  get #shards(): readonly number[] {
    return this.#target.shards ?? [0];
  }

  #begin(step: string): void {
    this.#step = step;
    clearInterval(this.#reminder);
    this.#reminder = setInterval(() => {
      const { acknowledgedWrites } = this.#timeline.calls;
      this.#options.onWaiting?.(`still busy with ${step}; acknowledged writes so far: ${acknowledgedWrites}`);
    }, WAITING_MILLIS);
  }

  async #open(): Promise<void> {
    const { seed, directory, workloads = [openStore] } = this.#options;
    const shared = { target: this.#target, random: new Random(seed), directory };
    for (const shard of this.#shards) {
      const context: WorkloadContext = {
        ...shared,
        observe: (call) => this.#timeline.observe(call, shard),
        fail: ({ verdict, report }) => this.#fail(verdict, report),
      };
      for (const open of workloads) this.#workloads.push(await openInShard(open, context, shard));
    }
  }

  async #each(step: (workload: Workload) => Promise<void>): Promise<void> {
    await Promise.all(this.#workloads.map(step));
  }

  #readAgain(servers: Servers): Promise<void> {
    return this.#each((it) => it.readAgain(servers));
  }

  async #restore(): Promise<void> {
    this.#begin('the restore from the archive');
    this.#restored = await this.#target.restore?.((servers) => this.#readAgain(servers));
  }

  async #closePhase(check: (workload: Workload) => Promise<void>): Promise<void> {
    await this.#each(check);
    this.#phases += 1;
  }

  /** Runs one step of the run. If the step rejects, its error becomes the verdict and is not thrown. */
  async #unlessItFails(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      const { message } = error as Error;
      this.#fail(
        error instanceof WrongAnswer ? 'invalid' : 'unknown',
        `the run ended early, during ${this.#step}: ${message}`,
      );
      const halted = await this.#whyHalted();
      if (halted !== null) this.#fail('invalid', `the cluster has halted and reports lost data: ${halted}`);
    }
  }

  /**
   * Returns why the cluster has halted, or null if it has not. A halt makes the verdict `invalid`, because the cluster
   * must survive every injected fault.
   */
  async #whyHalted(): Promise<string | null> {
    const { haltedShards } = this.#timeline;
    if (haltedShards.size === 0) return null;
    const { workers, access } = this.#target;
    const asked = [...haltedShards].flatMap((shard) =>
      workers.map((address) => workerStatus(address, { ...access, shard })),
    );
    const all = await Promise.all(asked);
    return all.map((status) => status?.notReady ?? '').find((reason) => reason.startsWith('HALTED')) ?? 'HALTED';
  }

  /** Runs and checks one phase after another, until the run is complete or aborted, or a check fails. */
  async #runPhases(): Promise<void> {
    const { seconds, signal, onFault } = this.#options;
    const isComplete = (): boolean =>
      this.#timeline.seconds >= seconds && this.#timeline.faults.length >= this.#target.minFaults;
    for (const workload of this.#workloads) workload.start();
    const served = (): Promise<void> => this.#each((it) => it.served());
    await served();
    let checked = Promise.resolve();
    const isValid = (): Promise<boolean> => checked.then(() => this.#verdict === 'valid');
    while (!isComplete() && signal?.aborted !== true && this.#verdict === 'valid') {
      const fault = await this.#target.phase(this.#timeline, served, isValid);
      if (fault !== null) onFault?.(fault);
      this.#hosts.noteMemory(this.#timeline.seconds);
      if (fault !== null) void this.#hosts.findScribes();
      // Wait for the previous check, so that only two phases are in memory: one being checked and one running.
      await checked;
      checked = this.#closePhase((it) => it.closePhase());
      checked.catch(() => {}); // a rejection is thrown later, where `checked` is awaited
    }
    await checked;
    if (signal?.aborted === true)
      this.#fail('unknown', 'the run was stopped early; nothing wrong was found until then');
  }

  async #compareLogs(shard: number): Promise<void> {
    this.#begin("the comparison of the scribes' logs");
    const { clusterFlags, tls } = this.#target;
    const flags = [...clusterFlags, ...shardFlagsOf(shard), ...(tls === undefined ? [] : ['--tls', tls])];
    let output = '';
    let ended: number | null = null;
    try {
      await until('the logs of the scribes to match', async () => {
        const { code, stdout, stderr } = await (this.#target.verify?.() ?? scriptorium('verify', ...flags));
        output = stdout + stderr;
        ended = code;
        return code === 0 ? true : undefined;
      });
    } catch {
      if (ended === VERIFY_FOUND_WRONG) this.#fail('invalid', `the scribes' logs differ:\n${output}`);
      else this.#fail('unknown', `the scribes' logs could not be compared:\n${output}`);
    }
  }

  /** Records a failure. `invalid` overrides `unknown`, and the first report for a verdict is kept. */
  #fail(verdict: 'invalid' | 'unknown', report: string): void {
    if (this.#verdict === 'invalid' || this.#verdict === verdict) return;
    this.#verdict = verdict;
    this.#report = report;
  }
}

/** Runs a stress test, and always closes `target`. Failures of the cluster are reported in the result, not thrown. */
export async function runStress(target: Target, options: StressOptions): Promise<StressResult> {
  try {
    return await new Stress(options, target).run();
  } finally {
    await target.end();
  }
}
