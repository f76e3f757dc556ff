/**
 * The test runner. It runs each test file in a process of its own, a few at a time, and prints `N passed, N failed`
 * last. It exits with 1 if a test failed or none ran.
 *
 * - tiers.ts says which files run.
 * - slots.ts says when they run, and run-file.ts runs one of them.
 * - report.ts prints the results and the times.
 */
import { parseArgs } from 'node:util';
import { Rotation } from '../harness/rotation.ts';
import { describeResult, summarize } from './report.ts';
import { type FileResult, runFile } from './run-file.ts';
import { runInSlots } from './slots.ts';
import { ALL_FILES, filesFor, isNamed, onlyComputes, tierOf } from './tiers.ts';

const USAGE = `usage: npm test -- [OPTION …] [FILE-OR-FOLDER …]

Without arguments, runs the quick tests. Named files run whatever their tier is.

  --commit HASH  take the seeds and the share of the long suites from this hash, and run what .ci/run runs
  --all          run every file and every part of the long suites, which takes hours
  --only TEXT    of the parts that take turns, run those whose names contain TEXT
  --verbose      list each test, and show what it prints; for a single file, at once`;

/** A file counts as hung if it prints nothing for this long. A file of the lowest priority may have to wait for others. */
const TIMEOUT_SECONDS = { usual: 1200, longOrComputing: 4200 };

function refuse(why: string): never {
  console.error(`${why}\n\n${USAGE}`);
  process.exit(64);
}

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        commit: { type: 'string' },
        all: { type: 'boolean', default: false },
        only: { type: 'string' },
        verbose: { type: 'boolean', default: false },
      },
    });
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const { values, positionals } = readArguments();
const { commit, only } = values;
const names = positionals.map((name) => name.replace(/^test\/|\/$/g, ''));
const unknown = names.filter((name) => !ALL_FILES.some((file) => isNamed(name, file)));
if (unknown.length > 0) refuse(`no test is called ${unknown.join(', ')}`);
if (commit !== undefined && !/^[\da-f]{7,64}$/.test(commit)) refuse('--commit takes a hash of at least 7 digits');
if (only !== undefined && names.length === 0) refuse('--only needs the name of a file');
if (values.all && (commit !== undefined || names.length > 0)) refuse('--all takes neither --commit nor names');

function chooseFiles(): readonly string[] {
  if (names.length > 0) return ALL_FILES.filter((file) => names.some((name) => isNamed(name, file)));
  if (commit !== undefined) return filesFor(new Rotation(commit));
  return values.all ? ALL_FILES : ALL_FILES.filter((file) => tierOf(file) === 'quick');
}

/** Such a run has all parts of a long suite, which together may take more than an hour. */
const hasNoTimeLimit = values.all || (names.length > 0 && commit === undefined);
/** Nobody works on the host during a whole check, as somebody may beside `npm test`. */
const ownsHost = names.length === 0 && (values.all || commit !== undefined);

const files = chooseFiles();
/** The output of several files would be mixed up, so it is shown only when a file has ended. */
const isLive = values.verbose && files.length === 1;
const variables = { TEST_COMMIT: commit, TEST_ONLY: only };

const results: FileResult[] = [];
await runInSlots(files, ownsHost, async (file, prefix) => {
  const limit = tierOf(file) === 'long' || onlyComputes(file) ? 'longOrComputing' : 'usual';
  const timeoutSeconds = hasNoTimeLimit ? undefined : TIMEOUT_SECONDS[limit];
  const result = await runFile(file, { prefix, variables, timeoutSeconds, isLive });
  results.push(result);
  console.log(describeResult(isLive ? { ...result, output: '' } : result, values.verbose).trimEnd());
});

const flags = [...(commit ? ['--commit', commit.slice(0, 7)] : []), ...(only ? ['--only', `'${only}'`] : [])];
console.log(summarize(results, flags, performance.now() / 1000));
process.exitCode = results.every(({ failed }) => failed === 0) && results.some(({ passed }) => passed > 0) ? 0 : 1;
