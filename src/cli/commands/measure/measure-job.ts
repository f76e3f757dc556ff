/** The part of `bench` and `tune` that runs on a host of a fleet. They start it through ssh, and read its lines of JSON. */

import { isScriptoriumError } from '../../../base/errors.ts';
import { VERSION } from '../../../base/version.ts';
import { defineCommand, EXIT, exitCodeOf } from '../../command.ts';
import { abortedWhenToldToStop } from '../../lifetime.ts';
import { badOption, jsonText } from '../../options/options.ts';
import { printJson } from '../../output.ts';
import { measureAll } from './bench.ts';
import { JOB_COMMAND, type Job, type JobLine } from './load-host.ts';
import { measureTuning } from './tune.ts';

const tell = (line: JobLine): void => printJson(line);

function measure({ version, command, settings, names = {} }: Partial<Job>): Promise<unknown> {
  if (version !== VERSION)
    throw badOption(`it has version ${VERSION}, not ${version}: nothing was measured; run fleet upgrade`);
  // If nobody reads the progress, whoever asked for the load is gone.
  const unread = new AbortController();
  process.stdout.once('error', () => unread.abort());
  return (command === 'tune' ? measureTuning : measureAll)(settings as never, {
    signal: AbortSignal.any([abortedWhenToldToStop(), unread.signal]),
    names,
    note: (note) => tell({ note }),
    progress: (progress) => tell({ progress }),
  });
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
