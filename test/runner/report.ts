/** Formats the results of test files. The failures come last, because CI may keep only the end of a log. */
import { sum } from '../../src/base/statistics.ts';
import { formatTable } from '../../src/cli/output.ts';
import type { FileResult } from './run-file.ts';
import { onlyComputes } from './tiers.ts';

const SLOWEST_FILES = 10;
/** The failures that are repeated at the end share this many characters. */
const REPEATED_CHARACTERS = 1800;
/** The lines with which a simulator says how to repeat a failing seed, and how to keep it. */
const ABOUT_A_SEED = /repeat: npm run sim .*|keep: \{.*/g;

/** Returns a file's line, followed by its output if it has failed. Skipped tests are always shown, with their reason. */
export function describeResult(result: FileResult, isVerbose: boolean): string {
  const { file, passed, failed, seconds, cpuSeconds, output } = result;
  const isShown = (line: string): boolean => (isVerbose || failed > 0 ? !line.startsWith('ℹ') : /^\s*﹣/.test(line));
  return [
    `${failed > 0 ? '✖' : '✔'} ${file}: ${passed + failed} tests in ${seconds.toFixed(1)} s (CPU ${cpuSeconds.toFixed(1)} s)`,
    ...output
      .split('\n')
      .filter(isShown)
      .map((line) => `    ${line}`),
  ].join('\n');
}

/** The two simulators share a folder, but their times are of interest one by one. */
const folderOf = ({ file }: FileResult): string =>
  file.startsWith('sim/system/') ? 'sim/system' : file.split('/')[0]!;

/** Returns a table of the times of groups of files, the slowest first. A file may be slow by computing or by waiting. */
function timesBy(
  heading: string,
  nameOf: (result: FileResult) => string,
  results: readonly FileResult[],
  count?: number,
) {
  const rows = [...new Set(results.map(nameOf))].map((name) => {
    const group = results.filter((result) => nameOf(result) === name);
    const total = (of: (result: FileResult) => number): number => Math.round(sum(group.map(of)));
    // The elapsed time of a file that only computes is mostly a wait for the other files.
    const delay = total(({ file, cpuSeconds, seconds }) => (onlyComputes(file) ? cpuSeconds : seconds));
    return { delay, cells: [name, total(({ cpuSeconds }) => cpuSeconds), total(({ seconds }) => seconds)] };
  });
  const slowest = rows.sort((left, right) => right.delay - left.delay).slice(0, count);
  return formatTable([[heading, 'CPU s', 'elapsed s'], ...slowest.map(({ cells }) => cells)]);
}

/** Returns the beginning of a file's first failure, and the commands that repeat its failures. */
function describeFailure({ file, output }: FileResult, flags: readonly string[], characters: number): string {
  const lines = output.split('\n');
  const firstFailure = lines.findIndex((line) => line.includes('✖'));
  const shown = lines
    .slice(Math.max(0, firstFailure))
    .filter((line) => !/^\s*(at .*\bnode:|ok - |✔|$)/.test(line))
    .map((line) => `  ${line.trim()}`);
  const commands = new Set(output.match(ABOUT_A_SEED) ?? [`repeat: npm test -- ${[...flags, file].join(' ')}`]);
  return [`${file} failed:`, shown.join('\n').slice(0, characters), ...commands].join('\n');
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
