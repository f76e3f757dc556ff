/**
 * Replaces the code of the state machine. While this worker leads, sees that the log says which state machine it is for.
 * Otherwise, tells in the log if the leader runs other code for it: such workers may answer the same read differently.
 */
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { MachineCode } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { isSameCode, namingCommand } from '../../machine/code.ts';
import { onlyByEngine, type RunningWorker } from '../running-worker.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

const POLL_MILLIS = 500;

export class Deploys {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  #asked: string | null = null;
  readonly #polls: PeriodicTask;

  constructor(worker: RunningWorker, snapshots: Snapshots) {
    this.#worker = worker;
    this.#snapshots = snapshots;
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(worker.options.log));
  }

  stop(): void {
    this.#polls.stop();
  }

  /** Resolves if the state machine of another module takes over a copy of the state. Rejects with the reason if not. */
  async trySwap(to: MachineCode): Promise<void> {
    await this.#snapshots.withCopy((copy) => copy.tryCode(to));
  }

  /** Resolves when the order to replace the state machine is applied here. */
  async swap(to: MachineCode): Promise<void> {
    const { engine, host, driver } = this.#worker;
    if (engine !== null) throw onlyByEngine(host.machineName);
    await driver.swap({ from: host.code, to });
    if (!isSameCode(host.code, to))
      throw new ScriptoriumError(
        'CHANGE_REFUSED',
        `another order came first; the state machine is ${host.code.file} now`,
      );
  }

  async #poll(): Promise<void> {
    await this.#nameMachine().catch(() => {}); // another leader does it
    await this.#compareWithLeader();
  }

  async #nameMachine(): Promise<void> {
    const { host, driver } = this.#worker;
    if (host.isNamed || driver.core.role !== 'leader' || driver.applied < driver.core.commit) return;
    await driver.swap(namingCommand(host.machineName));
  }

  async #compareWithLeader(): Promise<void> {
    const { host, driver, peers, options } = this.#worker;
    const address = driver.otherLeader?.identity.address;
    if (address === undefined || address === this.#asked) return;
    const code = host.code.hash;
    const [leader] = await peers.workers([address]);
    if (leader === undefined) return;
    this.#asked = address;
    if (leader.status.code !== code)
      options.log.warn(
        { leader: leader.status.workerId, itsCode: leader.status.code, code },
        'the leader runs other state-machine code; until all workers run the same, their answers may differ',
      );
  }
}
