/**
 * The stress workload for a user's state machine (`--machine`). Callers send generated commands to the cluster, while a
 * local copy of the state machine replays the scribes' log. The replay must give the same answers as the cluster
 * (checker.ts), reach the same states as the workers, and satisfy the user's invariants. No command and no timer may throw.
 */
import { hash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { observe } from '../../../apps/testing/check/observe.ts';
import { OUTCOME } from '../../../apps/typed/format/calls.ts';
import { DIVERGED_REPLAY } from '../../../base/alarms/kinds.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { workerStatus } from '../../../net/rpc/status-queries.ts';
import { statsOf } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { type CommittedSnapshot, committedCommands } from '../../../ops/operator/control/committed-commands.ts';
import { findLeader } from '../../../ops/operator/control/members.ts';
import { until } from '../../cluster/until.ts';
import type { UserMachine } from '../../machine/calls.ts';
import { countTimers, describeErrors, isBug, type MachineErrors } from '../../machine/errors.ts';
import { WrongAnswer } from '../answers.ts';
import { Clients } from '../clients.ts';
import { SNAPSHOT_MARK } from '../releases.ts';
import { callerOf, type Servers } from '../target.ts';
import type { Workload, WorkloadContext } from '../workload.ts';
import { ReplayChecker } from './checker.ts';

const CALLERS = 6;
/** A caller pauses for a random time before each call. This is the longest pause while the replay keeps up. */
const REST_MILLIS = 30;
/** Slows callers down if the replay lags: each answered call not yet replayed adds this much to the longest pause. */
const LAG_MILLIS = 4;
const POLL_MILLIS = 500;
/**
 * After a fault, the run waits until the replay has checked all replies received so far, and this many new ones.
 */
const REPLIES_BETWEEN = 50;

const statusesOf = ({ workers, access }: Servers) =>
  Promise.all(workers.map((address) => workerStatus(address, access)));

/**
 * Returns the recent digests (hashes) of the workers' states. A worker's status puts an 8-digit checksum and a space in
 * front of each digest, and this function strips both. Throws WrongAnswer if a worker reports that it diverged.
 */
function digestsOf(statuses: readonly (WorkerStatus | null)[]) {
  for (const { code, message } of statuses.flatMap((it) => it?.alarms ?? []))
    if (code === DIVERGED_REPLAY.code) throw new WrongAnswer(`not deterministic, says a worker: ${message}`);
  return statuses.flatMap((it) => it?.digests ?? []).map(({ index, digest }) => ({ index, digest: digest.slice(9) }));
}

export async function openMachine(machine: UserMachine, context: WorkloadContext): Promise<Workload> {
  const { target, random } = context;
  const { status: start } = await findLeader({ ...target.access, scribes: [], workers: target.workers });
  const callers = await Promise.all(Array.from({ length: CALLERS }, (_, number) => callerOf(target, number)));
  const clients = new Clients(context.observe);
  const checker = new ReplayChecker();
  const copy = machine.copy();
  const next = machine.mix();
  const counts = { returned: 0, refused: 0, checks: 0, states: 0, replayed: 0 };
  const errors: MachineErrors = { commands: 0, timers: 0, example: '' };
  let isCalling = true;
  let calling = CALLERS;
  let acknowledgedIndex = 0;
  let comparedIndex = 0;
  let checkMillis = 0;

  async function call(caller: (typeof callers)[number]): Promise<'done' | undefined> {
    if (!isCalling && calling-- > 0) return 'done';
    await pause(random.integer(0, REST_MILLIS + LAG_MILLIS * checker.waiting.size));
    const { command: source, input } = next();
    const bytes = source.bytesOf(input);
    const command = hash('sha1', bytes);
    checker.allow(command, 1);
    // Use a batch of one, because only `proposeBatch` returns the index of a command that throws.
    const ending = await clients.call('write', () => caller.proposeBatch([bytes]));
    if (ending.kind === 'not-executed') checker.allow(command, -1);
    if (ending.kind !== 'answered') return;
    const { firstIndex: index, results } = ending.value;
    const { outcome, answer: whole } = observe(machine.isTyped, () => {
      if (results[0] instanceof Error) throw results[0];
      return results[0];
    });
    const answer = isScriptoriumError(results[0]) && results[0].code === 'TOO_LARGE' ? null : hash('sha1', whole);
    const text = `${source.textOf(input)} ${outcome.text}`;
    if (results[0] instanceof Uint8Array ? machine.isTyped && results[0][0] === OUTCOME.failed : isBug(results[0])) {
      errors.commands += 1;
      errors.example ||= `this call: ${text}`;
    } else if (answer !== null) counts[outcome.ending === 'returned' ? 'returned' : 'refused'] += 1;
    acknowledgedIndex = Math.max(acknowledgedIndex, index);
    checker.acknowledged({ ...outcome, index, command, answer, text });
    return;
  }

  async function checkInvariants(): Promise<void> {
    if (machine.invariants.length === 0) return;
    const { broken, millis } = await copy.run({ checks: true });
    if (broken !== null) throw new WrongAnswer(`after entry ${checker.index}, the invariant ${broken}`);
    counts.checks += 1;
    checkMillis += millis;
  }

  async function onSnapshot({ index, pieces }: CommittedSnapshot): Promise<void> {
    const all = Array.from(pieces, (it) => new Uint8Array(it));
    await copy.run({ pieces: all.filter((it) => !SNAPSHOT_MARK.equals(it)) });
    checker.restored(index);
  }

  async function replay(): Promise<void> {
    const scribes = start.configuration.scribes.map(({ address }) => address);
    const startMillis = performance.now();
    const where = { clusterId: start.clusterId, shardNumber: target.access.shard, scribes, tls: target.tls };
    for await (const entry of committedCommands({ ...where, live: true, onSnapshot, signal: clients.signal })) {
      // Restart the copy from its own snapshot after 4, 32, 256, … entries, to expose state that the snapshot omits.
      // The gaps grow to save memory: each restart loads a module, which is never freed.
      if (machine.canSnapshot && Math.log2(++counts.replayed) % 3 === 2) await copy.run({ pieces: 'own' });
      const { applied } = await copy.run({ entries: [entry] });
      checker.replayed({ ...applied[0]!, command: hash('sha1', entry.command) }, entry.index > start.commitIndex);
      // Spend at most a quarter of the time on invariants, so that the replay keeps up even with a large state.
      if (checkMillis < (performance.now() - startMillis) / 4) await checkInvariants();
      clients.progressed();
    }
  }

  /**
   * The digests that workers have reported. They are saved here because a status lists a digest for only a few seconds,
   * and the replay may need longer to reach its index.
   */
  const reported = new Map<string, { index: number; digest: string }>();

  async function askWorkers(): Promise<(WorkerStatus | null)[]> {
    const statuses = await statusesOf(target);
    for (const status of statuses) countTimers(errors, statsOf(start, 'timers'), statsOf(status, 'timers'));
    return statuses;
  }

  function checkErrors(): void {
    clients.check();
    const thrown = describeErrors(errors);
    if (thrown !== null) context.fail({ verdict: 'invalid', report: `the state machine has a bug: ${thrown}` });
  }

  async function compareStates(): Promise<void> {
    await pause(POLL_MILLIS);
    for (const it of digestsOf(await askWorkers())) reported.set(`${it.index} ${it.digest}`, it);
    for (const [key, { index, digest }] of reported) {
      if (index <= checker.index) reported.delete(key);
      const expected = checker.entries.findLast((entry) => entry.index <= index)?.digest;
      // `expected` is the replay's last digest at or before `index`. If the replay has not reached `index` yet, a
      // mismatch proves nothing, because the commands that remain up to `index` may change the state.
      if (expected === undefined || (index > checker.index && expected !== digest)) continue;
      if (expected !== digest)
        throw new WrongAnswer(`not deterministic: after entry ${index}, a worker has another state than a replay`);
      if (index > comparedIndex) {
        comparedIndex = index;
        counts.states = counts.states + 1;
      }
    }
  }

  return {
    start() {
      for (const step of [replay, compareStates, ...callers.map((caller) => () => call(caller))]) clients.repeat(step);
    },
    served() {
      const enough = checker.counts.replies + checker.waiting.size + REPLIES_BETWEEN;
      return clients.until('calls to be answered and replayed', () => checker.counts.replies >= enough);
    },
    closePhase: async () => checkErrors(),
    async finish() {
      // Keep the callers running until a worker's digest confirms all calls acknowledged so far. If a digest differs,
      // only a later command proves that the worker's state is wrong, and not merely ahead of the replay.
      const index = checker.entries[0]?.digest === undefined ? 0 : acknowledgedIndex;
      await clients.until("a digest of the workers' state", () => comparedIndex >= index);
      isCalling = false;
      await clients.until('all calls to be replayed', () => calling === 0 && checker.index >= acknowledgedIndex);
      await checkInvariants();
      await askWorkers();
      checkErrors();
      if (counts.returned === 0)
        throw new Error('the state machine refused every call; supply valid inputs with --calls');
    },
    async readAgain(servers) {
      const isLast = ({ digest }: { digest: string }): boolean =>
        checker.entries.some((entry) => entry.index >= acknowledgedIndex && entry.digest === digest);
      if (counts.states > 0)
        await until('the state of the replay', async () => digestsOf(await statusesOf(servers)).find(isLast));
      checkErrors();
    },
    stats: () => ({
      'machine: calls that took effect': counts.returned,
      'machine: refused': counts.refused,
      'machine: threw an error': errors.commands,
      'machine: timer runs that threw': errors.timers,
      'machine: replies equal in the replay': checker.counts.replies,
      'machine: compacted before their replay': checker.counts.skipped,
      'machine: states equal in the replay': counts.states,
      'machine: states that kept the invariants': counts.checks,
    }),
    async close() {
      await Promise.all([clients.stop(), copy.close(), ...callers.map((caller) => caller.close())]);
    },
  };
}
