/**
 * The host of an idle worker: a worker of shard 0 that has no state machine.
 *
 * The leader of shard 0 changes the cluster's members and creates its named machines. So shard 0 needs a leader even if
 * the application has only named machines. An idle worker is that leader. It has no state and no thread, and it names no
 * state machine in the log, so that the application can still add one.
 *
 * An idle worker can serve no client, and therefore gives way to any worker that can:
 * - As the leader, it transfers its leadership as soon as it meets a worker with a state machine.
 * - Once the log names a state machine, it becomes *dormant*: it closes its links, and only answers statuses. A deploy
 *   learns from that status that it need not wait for this worker.
 */

import { periodicJob } from '../../base/alarms/periodic-job.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { CodeUpgrade, MachineCode } from '../../core/types.ts';
import type { MachineBatch, StateBounds } from '../machine/tasks.ts';
import type { RunningWorker, StateHost } from './running-worker.ts';

const POLL_MILLIS = 100;

/** The answer to a client. The client tries again, because a worker with a state machine may be about to take over. */
export const servesNoMachine = (): ScriptoriumError =>
  new ScriptoriumError(
    'NO_LEADER',
    'this worker serves only named machines; address one of them by its name, or start a worker with `machine`',
  );

const logHasMachine = (): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', 'the log is for a state machine, and this worker has none');

/** Whether an idle worker has stopped because the log has a state machine's entries, or snapshots in their place. */
export const showsMachine = (cause: unknown): boolean =>
  isScriptoriumError(cause) && ['BAD_OPTION', 'SNAPSHOT_REFUSED', 'RANGE_GONE'].includes(cause.code);

export class IdleHost implements StateHost {
  readonly machineName = '';
  readonly code: MachineCode = { file: '', hash: '' };
  readonly loggedCode = null;
  readonly isNamed = false;
  readonly naming: CodeUpgrade | null = null;
  readonly requiredServices = [];
  readonly memory = null;
  readonly deployMemory = null;
  readonly digests = [];
  readonly sessions = 0;
  readonly applyMillis = 0;
  readonly canSnapshot = false;
  readonly canFreeze = false;
  readonly keepsBatches = false;
  readonly whyNotReady = null;
  readonly copy = (): Promise<never> => Promise.reject(servesNoMachine());
  #services: Parameters<StateHost['begin']>[2] = null;

  get commandRefusal(): ScriptoriumError {
    return servesNoMachine();
  }

  begin(worker: RunningWorker, _start: unknown, services: Parameters<StateHost['begin']>[2]): void {
    this.#services = services;
    giveWay(worker);
  }

  async apply(batches: readonly MachineBatch[]): Promise<readonly null[]> {
    if (batches.some(({ section }) => section !== null)) throw logHasMachine();
    this.#services?.applied(null);
    return batches.map(() => null);
  }

  async upgradeCode(): Promise<never> {
    throw logHasMachine();
  }

  async restore(): Promise<never> {
    throw logHasMachine();
  }

  async read(queries: readonly Uint8Array[]): Promise<readonly ScriptoriumError[]> {
    return queries.map(servesNoMachine);
  }

  asThread(): never {
    throw servesNoMachine();
  }

  async programOf(): Promise<null> {
    return null;
  }

  async measureBounds(): Promise<StateBounds> {
    return { ofKernel: [], ofMachine: [] };
  }

  onCrash(): void {}

  changed(): void {}

  requestReport(): void {}

  async stop(): Promise<void> {}
}

/** Transfers the leadership to a worker with a state machine. Workers are asked only after a link or a role has changed. */
function giveWay({ driver, peers, learners, alarms, signal, transferLeadership }: RunningWorker): void {
  let mustAsk = true;
  driver.observe({
    stepped: () => {
      mustAsk = true;
    },
  });
  const poll = async (): Promise<void> => {
    if (!mustAsk) return;
    mustAsk = false;
    const addresses = learners();
    const answers = await peers.workers(addresses);
    const able = answers.filter(({ status }) => status.isIdle !== true);
    mustAsk ||= able.length > 0 || answers.length < addresses.length;
    for (const { status } of able) if (await transferLeadership(status.incarnation)) return;
  };
  const polls = periodicJob(alarms, 'the idle worker cannot look for a worker that has a machine', POLL_MILLIS, poll);
  signal.addEventListener('abort', () => polls.stop());
}
