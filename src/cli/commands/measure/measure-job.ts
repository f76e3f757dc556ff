/** The part of `bench` and `tune` that runs on a host of a fleet. They start it through ssh, and read its lines of JSON. */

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

const tell = (line: JobLine): void => printJson(line);

async function measure({ version, command, settings, file, names }: Job): Promise<unknown> {
  if (version !== VERSION)
    throw badOption(`it has version ${VERSION}, not ${version}: nothing was measured; run fleet upgrade`);
  // If nobody reads the progress, whoever asked for the load is gone.
  const unread = new AbortController();
  process.stdout.once('error', () => unread.abort());
  await rm(file, { force: true });
  const result = await (command === 'tune' ? measureTuning : measureAll)(settings as never, {
    signal: AbortSignal.any([abortOnStopSignal(), unread.signal]),
    names,
    note: (note) => tell({ note }),
    progress: (progress) => tell({ progress }),
  });
  await replaceFile(file, JSON.stringify(result)).catch(() => {}); // a full disk must not cost the result
  return result;
}

export const measureJob = defineCommand({
  name: JOB_COMMAND,
  examples: ['{}'],
  options: { job: jsonText({ description: 'What to measure.', defaultValue: '{}' }) },
  operands: ['job'],
  async run(settings) {
    try {
      tell({ result: await measure({ ...JSON.parse(settings.job) }) });
      return EXIT.done;
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      tell({ error: { code: error.code, message: error.message } });
      return exitCodeOf(error.code);
    }
  },
});
