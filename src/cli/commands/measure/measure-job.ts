/**
 * `measure-job`: a hidden command that runs the measurement of `bench` or `tune` on a host of a fleet (a cluster that
 * `fleet up` has installed). load-host.ts starts the command over ssh. The command prints its progress and its final
 * report as lines of JSON, which load-host.ts reads.
 */

import { rm } from 'node:fs/promises';
import { isScriptoriumError } from '../../../base/errors.ts';
import { VERSION } from '../../../base/version.ts';
import { replaceFile } from '../../../ops/operator/files/directories.ts';
import { defineCommand, EXIT, exitCodeOf } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import { badOption, jsonText } from '../../options/options.ts';
import { printJson } from '../../output.ts';
import { measureAll } from './bench.ts';
import { JOB_COMMAND, type Job, type JobLine } from './load-host.ts';
import { measureTuning } from './tune.ts';

const send = (line: JobLine): void => printJson(line);

/** Runs the job and returns its report. Also saves the report in `file`, in case the ssh connection has broken. */
async function measure({ version, command, settings, file, names }: Job): Promise<unknown> {
  if (version !== VERSION)
    throw badOption(
      `this host has scriptorium ${VERSION}, not ${version}: nothing was measured; run \`scriptorium fleet upgrade\``,
    );
  // A failed write to standard output means that the ssh connection has ended, so the load must stop.
  const unread = new AbortController();
  process.stdout.once('error', () => unread.abort());
  await rm(file, { force: true });
  const result = await (command === 'tune' ? measureTuning : measureAll)(settings as never, {
    signal: AbortSignal.any([abortOnStopSignal(), unread.signal]),
    names,
    note: (note) => send({ note }),
    progress: (progress) => send({ progress }),
  }).catch(async (error) => {
    // After a broken connection, the user's command waits for this file. Tell it that there is no report.
    await replaceFile(file, 'null').catch(() => {});
    throw error;
  });
  await replaceFile(file, JSON.stringify(result)).catch(() => {}); // send the result even if the disk is full
  return result;
}

export const measureJob = defineCommand({
  name: JOB_COMMAND,
  examples: ['{}'],
  options: { job: jsonText({ description: 'What to measure.', defaultValue: '{}' }) },
  operands: ['job'],
  async run(settings) {
    try {
      send({ result: await measure({ ...JSON.parse(settings.job) }) });
      return EXIT.done;
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      send({ error: { code: error.code, message: error.message } });
      return exitCodeOf(error.code);
    }
  },
});
