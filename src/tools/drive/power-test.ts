/**
 * The power test, which works as diskchecker.pl does. A drive may acknowledge a flush while the data is still in a
 * volatile cache. Only a power cut shows that, and afterwards the host cannot know what it had been promised. So a writer
 * on the tested host (power-job.ts) reports each acknowledgement over ssh, and this file records them on another host.
 *
 * A missing record always proves a loss. Intact records prove something only if the power failed during the writes, so
 * `judge` says `kept` only if nothing points to another ending.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { ScriptoriumError } from '../../base/errors.ts';
import { formatCount, formatCounted } from '../../base/format.ts';
import { lastLines, outputOf } from '../fleet/host.ts';
import { sh } from '../fleet/shell.ts';
import { type Finished, type SessionOptions, SSH_FAILED, Ssh } from '../fleet/ssh.ts';
import {
  directoryOf,
  POWER_JOB_COMMAND,
  POWER_QUEUE_DEPTH,
  type PowerJob,
  type PowerMessage,
  type PowerRun,
  parsePowerMessage,
} from './power-format.ts';
import { ownBootId } from './power-job.ts';

const RETRY_MILLIS = 5000;
/** The shell's exit code for a program that it cannot find. */
const NOT_FOUND = 127;
/** If the writer went on for longer than this without being heard, the recorded writes had time to leave a cache. */
const MAX_UNHEARD_SECONDS = 0.1;

interface Judgement {
  readonly verdict: 'kept' | 'lost' | 'unknown';
  readonly reason: string;
}

export function judge({ ssh, load, started, acknowledged, writeSeconds, ending, found }: PowerRun): Judgement {
  const unknown = (reason: string): Judgement => ({ verdict: 'unknown', reason });
  const again = 'Run the test again, and cut the power while it writes';
  if (started === null || acknowledged === 0) return unknown(`no write was acknowledged. ${again}`);
  if (found === null) return unknown('the records have not been read back yet');
  const { records, repairableIndex } = found;
  if (records === null)
    return unknown(
      `${directoryOf(load)} does not exist on ${ssh.host}. Mount the drive, or correct --dir or --ssh. ` +
        'If the right drive is mounted there, it has lost the whole directory',
    );
  if (repairableIndex !== null && repairableIndex >= acknowledged)
    return unknown(`${records.problem}. The damage comes after the last recorded acknowledgement. ${again}`);
  if (records.problem !== null) return { verdict: 'lost', reason: records.problem };
  if (ending === null || records.intact !== acknowledged)
    return unknown(`the end of the writes was not recorded. ${again}`);
  if (ending === 'survived' || found.bootId === started.bootId)
    return unknown(`${ssh.host} did not restart when the writes ended. ${again}`);
  if (ending === 'stopped' || found.wasStopped)
    return unknown(`the writer stopped before the restart, as it does in an orderly shutdown. ${again}`);
  const unheard = (records.lastIndex ?? 0) - acknowledged;
  if (unheard > POWER_QUEUE_DEPTH + MAX_UNHEARD_SECONDS * Math.min(load.rate, acknowledged / writeSeconds))
    return unknown(`the connection broke ${formatCount(unheard)} writes before the power did. ${again}`);
  return {
    verdict: 'kept',
    reason: `${ssh.host} restarted during the writes, and its drive has every one of ${formatCounted(acknowledged, 'acknowledged record')}`,
  };
}

export const newPowerRun = (ssh: PowerRun['ssh'], load: PowerRun['load']): PowerRun => ({
  format: 'power-cut',
  schema: 1,
  time: new Date().toISOString(),
  ssh,
  load,
  started: null,
  acknowledged: 0,
  writeSeconds: 0,
  ending: null,
  found: null,
  writeError: null,
  verifyError: null,
  isRemoved: false,
});

/** Runs the steps of a power test, and notes their results in `run`. */
export class PowerTest {
  readonly #run: PowerRun;
  readonly #ssh: Ssh;

  constructor(run: PowerRun) {
    this.#run = run;
    this.#ssh = new Ssh(run.ssh.host, run.ssh.configuration);
  }

  /** Starts the writer, and records its acknowledgements until the connection ends. Rejects if it does not start. */
  async record(signal: AbortSignal, onAcknowledged: () => void): Promise<void> {
    const run = this.#run;
    let startMillis = 0;
    const finished = await this.#step('write', { signal, holdsInput: true }, (message) => {
      if ('started' in message) {
        run.started = message.started;
        startMillis = performance.now();
      } else if ('acknowledged' in message) {
        run.acknowledged = Math.max(run.acknowledged, message.acknowledged);
        run.writeSeconds = (performance.now() - startMillis) / 1000;
        onAcknowledged();
      }
    });
    if (run.started === null) {
      if (finished.code !== NOT_FOUND) outputOf(`start the writer on ${run.ssh.host}`, finished);
      throw new ScriptoriumError(
        'BAD_OPTION',
        `\`${run.ssh.program}\` does not start scriptorium on ${run.ssh.host} (${lastLines(finished.stderr) || 'no answer'}); ` +
          'nothing was written. Install it there, or give its path with --program',
      );
    }
    run.ending = finished.code === SSH_FAILED && !signal.aborted ? 'disconnected' : 'stopped';
    if (run.ending === 'stopped' && finished.code !== 0) run.writeError = failureOf(finished);
  }

  /** Reads the records back. While ssh cannot reach the host, it calls `onWaiting` and retries until `signal` aborts. */
  async verify(signal: AbortSignal, onWaiting: (why: string) => void): Promise<void> {
    const run = this.#run;
    do {
      const finished = await this.#step('verify', {}, (message) => {
        if (!('found' in message)) return;
        run.found = message.found;
        // Remember this, or a restart at any later time would pass for the power cut.
        if (run.ending === 'disconnected' && message.found.bootId === run.started?.bootId) run.ending = 'survived';
      });
      run.verifyError = finished.code === 0 ? null : failureOf(finished);
      if (finished.code !== SSH_FAILED) return;
      onWaiting(failureOf(finished));
    } while (await delay(RETRY_MILLIS, true, { signal }).catch(() => false));
  }

  /** Removes the run's directory from the tested host, if all records were intact and the writer has ended. */
  async cleanUp(): Promise<void> {
    const run = this.#run;
    if (run.ending === null || run.found?.records?.problem !== null) return;
    run.isRemoved = (await this.#step('remove', {}, () => {})).code === 0;
  }

  #step(
    step: PowerJob['step'],
    options: SessionOptions,
    onMessage: (message: PowerMessage) => void,
  ): Promise<Finished> {
    const { ssh, load, acknowledged } = this.#run;
    const job: PowerJob = { schema: 1, step, load, acknowledged, bootId: ownBootId() };
    // `exit` keeps the shell alive beside the program. Otherwise ssh would report a killed writer as its own failure.
    return this.#ssh.run(`${ssh.program} ${sh`${POWER_JOB_COMMAND} ${JSON.stringify(job)}`}; exit $?`, {
      ...options,
      onLine(line, stream) {
        // Other lines are the greeting of a login script, or a message that the power cut has torn.
        const message = stream === 'stdout' ? parsePowerMessage(line) : null;
        if (message !== null) onMessage(message);
      },
    });
  }
}

const failureOf = ({ code, stderr }: Finished): string => lastLines(stderr) || `exit code ${code}`;
