/** Formats the results of test files. The failures come last, because CI may keep only the end of a log. */
import { sum } from '../../src/base/statistics.ts';
import { formatTable } from '../../src/cli/output.ts';
import type { FileResult } from './run-file.ts';

const SLOWEST_FILES = 10;
/** The failures that are repeated at the end share this many characters. */
const REPEATED_CHARACTERS = 1800;
/** A line with which a simulator says how to repeat a failing seed. */
const SEED_COMMAND = /repeat: npm run sim .*/g;

/** Returns a file's line, followed by its output if it has failed. Skipped tests are always shown, with their reason. */
export function describeResult(result: FileResult, isVerbose: boolean): string {
  const { file, passed, failed, seconds, cpuSeconds, output } = result;
  const isShown = (line: string): boolean => (isVerbose || failed > 0 ? !line.startsWith('ℹ') : /^\s*﹣/.test(line));
  return [
    `${failed > 0 ? '✖' : '✔'} ${file}: ${passed} tests in ${seconds.toFixed(1)} s (CPU ${cpuSeconds.toFixed(1)} s)`,
    ...output
      .split('\n')
      .filter(isShown)
      .map((line) => `    ${line}`),
  ].join('\n');
}

/** The two simulators share a folder, but their times are of interest one by one. */
const folderOf = ({ file }: FileResult): string =>
  file.startsWith('sim/system/') ? 'sim/system' : file.split('/')[0]!;

/** Returns a table of the groups that took the most processor time. */
function timesBy(
  heading: string,
  nameOf: (result: FileResult) => string,
  results: readonly FileResult[],
  count?: number,
) {
  const rows = [...new Set(results.map(nameOf))].map((name) => {
    const group = results.filter((result) => nameOf(result) === name);
    const total = (key: 'seconds' | 'cpuSeconds'): number => Math.round(sum(group.map((result) => result[key])));
    return [name, total('cpuSeconds'), total('seconds')] as const;
  });
  return formatTable([
    [heading, 'CPU s', 'elapsed s'],
    ...rows.sort((left, right) => right[1] - left[1]).slice(0, count),
  ]);
}

/** Returns the beginning of a file's first failure, and the commands that repeat its failures. */
function describeFailure({ file, output }: FileResult, flags: readonly string[], characters: number): string {
  const lines = output.split('\n');
  const telling = lines
    .slice(
      Math.max(
        0,
        lines.findIndex((line) => line.includes('✖')),
      ),
    )
    .filter((line) => !/^\s*(at .*\bnode:|ok - |✔|$)/.test(line))
    .map((line) => `  ${line.trim()}`);
  const commands = new Set(output.match(SEED_COMMAND) ?? [`repeat: npm test -- ${[...flags, file].join(' ')}`]);
  return [`${file} failed:`, telling.join('\n').slice(0, characters), ...commands].join('\n');
}

/**
 * Returns the end of a run's output: the times, the failures, and the line `N passed, N failed`.
 * @param flags - The options of the runner that a failed file needs in order to run in the same way again.
 */
export function summarize(results: readonly FileResult[], flags: readonly string[], seconds: number): string {
  const total = (key: 'passed' | 'failed' | 'skipped'): number => sum(results.map((result) => result[key]));
  const failures = results.filter(({ failed }) => failed > 0);
  const times = [
    timesBy('folder', folderOf, results),
    timesBy('slowest files', ({ file }) => file, results, SLOWEST_FILES),
  ];
  return [
    '',
    ...(results.length > 1 ? times : []),
    ...failures.map((result) => describeFailure(result, flags, REPEATED_CHARACTERS / failures.length)),
    `${total('skipped')} skipped, ${Math.round(seconds)} s\n${total('passed')} passed, ${total('failed')} failed`,
  ]
    .join('\n\n')
    .slice(1);
}
