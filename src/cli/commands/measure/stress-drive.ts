/**
 * `stress burn-in`, `stress power-cut` and `stress power-check`: test one drive, without a cluster. This file has the
 * options and the output; src/tools/drive does the work.
 */
import { readFile } from 'node:fs/promises';
import { join, posix, resolve } from 'node:path';
import { formatCounted, formatShare, formatSpan, formatSpeed } from '../../../base/format.ts';
import { random } from '../../../base/random.ts';
import {
  type BurnInProgress,
  checkBurnIn,
  DEFAULT_MAX_STALL_SECONDS,
  runBurnIn,
} from '../../../tools/drive/burn-in.ts';
import { burnInPage, POWER_CUT_AFTER_SECONDS, powerPage } from '../../../tools/drive/pages.ts';
import { type PowerRun, parsePowerRun } from '../../../tools/drive/power-format.ts';
import { judge, newPowerRun, PowerTest } from '../../../tools/drive/power-test.ts';
import { spaceIn } from '../../../tools/drive/records.ts';
import { sh } from '../../../tools/fleet/shell.ts';
import { type Command, defineCommand, EXIT } from '../../command.ts';
import { abortOnStopOrHangUp, abortOnStopSignal, outliveTerminal } from '../../lifetime.ts';
import { badOption, bytesIn, directoryPath, filePath, integer, SSH_DESTINATION, text } from '../../options/options.ts';
import { printable } from '../../output.ts';
import { BLOCK_SIZE, loadOptions, QUEUE_DEPTH, RATE } from './load-options.ts';
import { Reporter } from './reporter.ts';

const parent = 'stress';

const EXIT_CODES = {
  valid: EXIT.done,
  kept: EXIT.done,
  invalid: EXIT.foundWrong,
  lost: EXIT.foundWrong,
  unknown: EXIT.failed,
  running: EXIT.failed,
};

const DEFAULT_PASSES = 10;
const MAX_PASSES = 10_000;

const newSeed = (): number => Math.floor(random() * 2 ** 32);

const percentIn = (size: string): number | undefined => Number(/^([1-9]\d?)%$/.exec(size)?.[1]) || undefined;

function lineOf({ pass, stage, share, bytesPerSecond, secondsLeft }: BurnInProgress, passes: number): string {
  const ofAll = passes === MAX_PASSES ? '' : ` of ${passes}`;
  const done = share === 0 ? '' : `, ${formatShare(share)}, ${formatSpeed(bytesPerSecond)}`;
  const left = secondsLeft === null ? '' : `; about ${formatSpan(1000 * Math.ceil(secondsLeft))} left`;
  return `pass ${pass}${ofAll}: ${stage}${done}${left}`;
}

const burnIn = defineCommand({
  parent,
  name: 'burn-in',
  summary: 'overwrite a part of a drive many times, verify every record, and show the rate over time',
  examples: ['--dir /mnt/nvme --size 80%', '--dir /mnt/nvme --size 50GiB --seconds 3600'],
  options: {
    dir: directoryPath({ description: 'Directory on the drive to test. The run uses only a new directory within it.' }),
    size: text({
      placeholder: 'size',
      rule: 'a size like 50GiB, or a share of the free space like 80%',
      test: (size) => (bytesIn(size) ?? percentIn(size)) !== undefined,
    })({ description: 'How much to fill: a size like 50GiB, or a share of the free space like 80%.' }),
    passes: integer({
      description: `How many times to write and verify that size; by default ${DEFAULT_PASSES}, or as many as --seconds allows.`,
      minimum: 1,
      maximum: MAX_PASSES,
    }),
    seconds: integer({
      description: 'Stop writing after this time. Reading the records back takes extra time.',
      minimum: 1,
      maximum: 7 * 86_400,
      unit: 'seconds',
    }),
    maxStallSeconds: integer({
      description: 'The run is invalid if the drive answers nothing for this long.',
      defaultValue: DEFAULT_MAX_STALL_SECONDS,
      minimum: 1,
      maximum: 3600,
      unit: 'seconds',
    }),
    blockSize: integer({ ...BLOCK_SIZE, defaultValue: 128 * 1024 }),
    queueDepth: integer({ ...QUEUE_DEPTH, defaultValue: 32 }),
    compressibility: loadOptions.compressibility,
    outDir: directoryPath({ description: 'Directory for the report; by default `burn-in-NUMBER`.' }),
  },
  async run({
    dir,
    size,
    passes: wanted,
    seconds = null,
    maxStallSeconds,
    blockSize,
    queueDepth,
    compressibility,
    outDir,
  }) {
    if (dir === undefined || size === undefined)
      throw badOption('--dir and --size are needed, for example: --dir /mnt/nvme --size 80%');
    const sizeBytes = bytesIn(size) ?? Math.ceil(((await spaceIn(dir)).freeBytes * percentIn(size)!) / 100);
    const passes = wanted ?? (seconds === null ? DEFAULT_PASSES : MAX_PASSES);
    const load = { sizeBytes, passes, seconds, maxStallSeconds, blockSize, queueDepth, compressibility };
    await checkBurnIn(dir, load);
    const reporter = new Reporter(outDir ?? `burn-in-${newSeed()}`, burnInPage);
    await reporter.makeDirectory();
    outliveTerminal();
    const signal = abortOnStopSignal();
    reporter.progress.note(`results in ${reporter.directory}`);
    const report = await runBurnIn(resolve(dir), load, {
      signal,
      note: reporter.progress.note,
      onProgress(progress, reportSoFar) {
        reporter.progress.update(lineOf(progress, passes));
        reporter.saver.saveIfDue(reportSoFar);
      },
    });
    await reporter.finish(report);
    return EXIT_CODES[report.verdict];
  },
});

const hostOptions = {
  ssh: text(SSH_DESTINATION)({ description: 'The host to test, as you would pass it to `ssh`.' }),
  dir: text({ placeholder: 'directory', rule: 'an absolute path', test: posix.isAbsolute })({
    description: 'Directory on that host, on the drive to test. The run uses only a new directory within it.',
  }),
  program: text({ placeholder: 'command', rule: 'a command', test: (command) => command.trim() !== '' })({
    description: 'Shell command that starts scriptorium on that host, if `scriptorium` does not.',
  }),
  sshConfig: filePath({ description: 'Configuration file for `ssh`, to use instead of the default one.' }),
};

const powerReporter = (directory: string): Reporter<PowerRun> =>
  new Reporter(directory, (run) => powerPage(run, sh`scriptorium stress power-check ${resolve(directory)}`));

/** Waits for the host, verifies the run, prints the verdict, and returns the exit code. */
async function concludePowerTest(run: PowerRun, reporter: Reporter<PowerRun>, signal: AbortSignal): Promise<number> {
  if (run.found?.records) reporter.progress.note('this run was verified before; its verdict is repeated');
  else {
    const test = new PowerTest(run); // with a new connection, because the writer's connection may be dead
    reporter.progress.note(`verifying ${formatCounted(run.acknowledged, 'record')} as soon as ${run.ssh.host} answers`);
    await test.verify(signal, (why) => reporter.progress.update(`waiting (Ctrl+C to check later): ${why}`));
    if (await reporter.saver.save(() => run)) await test.cleanUp();
  }
  await reporter.finish(run);
  return EXIT_CODES[judge(run).verdict];
}

const powerCut = defineCommand({
  parent,
  name: 'power-cut',
  summary: 'write on another host while you cut its power, and check that its drive kept what it acknowledged',
  examples: ['--ssh vm1 --dir /mnt/nvme'],
  options: {
    ...hostOptions,
    rate: integer({ ...RATE, defaultValue: 1000 }),
    blockSize: integer({ ...BLOCK_SIZE, defaultValue: 4096 }),
    seconds: integer({
      description: 'Give up if the power is still on after this time.',
      defaultValue: 600,
      minimum: 1,
      maximum: 3600,
      unit: 'seconds',
    }),
    outDir: directoryPath({ description: 'Local directory for the report; by default `power-cut-NUMBER`.' }),
  },
  async run({ ssh: host, dir, program = 'scriptorium', sshConfig, rate, blockSize, seconds, outDir }) {
    if (host === undefined || dir === undefined)
      throw badOption('--ssh and --dir are needed, for example: --ssh vm1 --dir /mnt/nvme');
    const seed = newSeed();
    const configuration = sshConfig === undefined ? null : resolve(sshConfig);
    const run = newPowerRun({ host, configuration, program }, { seed, parent: dir, blockSize, rate, seconds });
    const reporter = powerReporter(outDir ?? `power-cut-${seed}`);
    await reporter.makeDirectory();
    const signal = abortOnStopOrHangUp(); // a power test needs its operator
    const { progress } = reporter;
    progress.note(`results in ${reporter.directory}`);
    let shownSecond = -1;
    await new PowerTest(run).record(signal, () => {
      const second = Math.floor(run.writeSeconds);
      if (second === shownSecond) return;
      if (shownSecond < 0) progress.note(printable(`writing to ${run.started?.drive.device ?? dir} on ${host}`));
      if (shownSecond < POWER_CUT_AFTER_SECONDS && second >= POWER_CUT_AFTER_SECONDS)
        progress.note(`Cut the power of ${host} now, or reset it. Do not shut it down. Then start it again.`);
      shownSecond = second;
      progress.update(
        `${formatCounted(run.acknowledged, 'record')} acknowledged; ${Math.max(0, seconds - second)} s left`,
      );
      reporter.saver.saveIfDue(() => run);
    });
    await reporter.saver.save(() => run);
    return await concludePowerTest(run, reporter, signal);
  },
});

const powerCheck = defineCommand({
  parent,
  name: 'power-check',
  summary: 'finish a run of power-cut later; give only the flags that have changed since then',
  examples: ['power-cut-1234', 'power-cut-1234 --ssh 10.0.0.7'],
  operands: ['results'],
  options: {
    results: directoryPath({ description: 'The directory with the report of `stress power-cut`.' }),
    ...hostOptions,
  },
  async run({ results, ssh: host, dir, program, sshConfig }) {
    const reporter = powerReporter(results!);
    const file = join(reporter.directory, 'report.json');
    const stored = parsePowerRun(
      await readFile(file, 'utf8').catch((error: Error) =>
        Promise.reject(badOption(`cannot read ${file}: ${error.message}`)),
      ),
    );
    if (stored === null) throw badOption(`${file} is not a report of this version of \`stress power-cut\``);
    const ssh = {
      host: host ?? stored.ssh.host,
      configuration: sshConfig === undefined ? stored.ssh.configuration : resolve(sshConfig),
      program: program ?? stored.ssh.program,
    };
    const load = { ...stored.load, parent: dir ?? stored.load.parent };
    // A run whose records were read has its verdict, which must not be attributed to another host or directory.
    return await concludePowerTest(
      stored.found?.records ? stored : { ...stored, ssh, load },
      reporter,
      abortOnStopOrHangUp(),
    );
  },
});

export const DRIVE_COMMANDS: readonly Command[] = [burnIn, powerCut, powerCheck];
