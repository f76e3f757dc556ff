/** `power-job`: a hidden command that `stress power-cut` and `stress power-check` run on the tested host, over ssh. */
import { POWER_JOB_COMMAND, parsePowerJob } from '../../../tools/drive/power-format.ts';
import { runPowerJob } from '../../../tools/drive/power-job.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, jsonText } from '../../options/options.ts';
import { printJson } from '../../output.ts';

export const powerJob = defineCommand({
  name: POWER_JOB_COMMAND,
  examples: ['{}'],
  options: { job: jsonText({ description: 'The step to run.', defaultValue: '{}' }) },
  operands: ['job'],
  async run(settings) {
    const job = parsePowerJob(settings.job);
    if (job === null) throw badOption('this host cannot read the job; install the same scriptorium on both hosts');
    const stopped = new AbortController();
    const stop = (): void => stopped.abort();
    if (job.step === 'write') {
      // A shutdown sends several signals. None of them may end the writer before it has noted that it was stopped.
      for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(signal, stop);
      process.stdin.on('end', stop).on('error', stop).resume();
    }
    await runPowerJob(job, printJson, stopped.signal).finally(() => process.stdin.destroy());
    return EXIT.done;
  },
});
