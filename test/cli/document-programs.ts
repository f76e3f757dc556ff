/**
 * Extracts programs and shell commands from the documents, and runs them as a reader would: in a folder of their own,
 * in which this checkout is installed as the package `scriptorium`.
 */
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

/** Matches `scriptorium` in the place of a shell command. Captures the arguments up to a comment, pipe or the like. */
const COMMAND_LINE =
  /(?:^|[;&|(]|\b(?:npx|do|exec|sudo(?: -u \S+)?|ssh \S+|unshare(?: --\S+)*) )\s*(?:\w+=\S* )*scriptorium((?: +(?!\d>)(?:'[^'\n]*'|"[^"\n]*"|[^\s#;&|<>)])+)+)/gm;

/** Returns the TypeScript blocks of a document, in order. */
export const programsIn = (document: string): string[] =>
  [...readFileSync(join(ROOT, document), 'utf8').matchAll(/^```ts\n(.*?)^```$/gms)].map(([, text]) => text!);

/** Moves the documents' ports 7100 to 7199 to `basePort` and above, because the documented ports may be in use. */
export const movePorts = (text: string, basePort: number): string =>
  text.replace(/\b71(\d\d)\b/g, (_, offset) => String(basePort + Number(offset)));

/** The documents do not retry their calls, so a stall of the test's host must not cause an election. */
export const PATIENT_ELECTION_MILLIS = 2000;

/** Moves the ports of a document's code, and gives each node that has the default election timeout a longer one. */
export const forTestHost = (text: string, basePort: number): string =>
  movePorts(text, basePort).replaceAll(
    /(?:startNode|ReplicatedLog\.open)\(\{(?![^;]*electionTimeoutMillis)/g,
    `$& electionTimeoutMillis: ${PATIENT_ELECTION_MILLIS},`,
  );

/** Returns the arguments of each `scriptorium` command in a shell script. */
export const commandLinesIn = (script: string): string[][] =>
  [...script.replaceAll('\\\n', ' ').matchAll(COMMAND_LINE)].map(([, line]) =>
    (line!.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? []).map((word) => word.replaceAll(/['"]/g, '')),
  );

/** Installs this checkout in `folder` as the package `scriptorium`, with its commands, by a symbolic link. */
export function linkPackage(folder: string): void {
  mkdirSync(join(folder, 'node_modules', '.bin'), { recursive: true });
  symlinkSync(ROOT, join(folder, 'node_modules', 'scriptorium'));
  const programs = { scriptorium: PROGRAM, 'scriptorium-redis': join(ROOT, 'packages/redis/dist/main.js') };
  for (const [name, program] of Object.entries(programs)) {
    const command = `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`;
    writeFileSync(join(folder, 'node_modules', '.bin', name), command, { mode: 0o755 });
  }
}

/** The guides use many libraries, such as web frameworks, so a page may import any that this checkout has. */
export const ALL_LIBRARIES = readdirSync(join(ROOT, 'node_modules')).filter((name) => !name.startsWith('.'));

/** Links the named packages from this checkout's node_modules into `folder`. */
export function linkDependencies(folder: string, names: readonly string[]): void {
  for (const name of names) {
    mkdirSync(dirname(join(folder, 'node_modules', name)), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  }
}

/** One step of a document's reader: saving `text` as `file`, or running it in a shell if `file` is null. */
export interface Step {
  readonly file: string | null;
  readonly text: string;
}

/**
 * Returns the steps of a document, one for each code block. A block that is not for the shell names its file in its
 * first line. A diff block changes the file as it was last saved.
 */
export function stepsIn(document: string): Step[] {
  const blocks = readFileSync(join(ROOT, document), 'utf8').matchAll(/^```(sh|js|ts|jsonc|python|diff)\n(.*?)^```$/gms);
  const steps: Step[] = [];
  for (const [, language, block = ''] of blocks) {
    const [heading = '', file = null] = (language !== 'sh' && /^ ?(?:\/\/|#) (\S+)\n/.exec(block)) || [];
    assert.ok(language === 'sh' || file !== null, `${document} does not say where to save ${block}`);
    const text = block.slice(heading.length);
    const saved = steps.findLast((step) => step.file === file)?.text ?? '';
    steps.push({ file, text: language === 'diff' ? patched(saved, text) : text });
  }
  return steps;
}

function patched(text: string, diff: string): string {
  const without = (hunk: string, lines: RegExp): string => hunk.replace(lines, '').replace(/^./gm, '');
  return diff.split(/^@@\n/m).reduce((result, hunk) => {
    const old = without(hunk, /^\+.*\n/gm);
    assert.ok(result.includes(old), `the file does not have ${old}`);
    return result.replace(old, () => without(hunk, /^-.*\n/gm));
  }, text);
}

/**
 * Runs all steps of a document in one shell, after `adapt` has edited the script. Fails unless the shell prints the
 * lines that the document promises after `# →`.
 */
export async function walkThrough(
  document: string,
  folder: string,
  basePort: number,
  adapt: (script: string) => string,
  environment = process.env,
): Promise<void> {
  const steps = stepsIn(document).map(({ file, text }) =>
    file === null ? text : `cat > ${file} <<'END'\n${text}END\n`,
  );
  const script = adapt(forTestHost(steps.join(''), basePort));
  const env = {
    ...environment,
    SCRIPTORIUM_DEV_BASE_PORT: String(basePort),
    SCRIPTORIUM_DEV_ELECTION_TIMEOUT_MILLIS: String(PATIENT_ELECTION_MILLIS),
  };
  const shell = spawn('sh', ['-e', '-c', `exec 2>&1\n${script}`], {
    cwd: folder,
    env,
    detached: true,
    timeout: 300_000, // A document may wait in a loop. Killing the shell lets the failure show what was printed.
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const output = text(shell.stdout);
  const [code] = await once(shell, 'exit');
  try {
    process.kill(-shell.pid!, 'SIGTERM'); // Stops the commands that run in the background.
  } catch {
    // All of the shell's processes have ended already.
  }
  const printed = await output;
  const expected = [...script.matchAll(/# → (.*)/g)].map(([, line]) => line!);
  assert.ok(code === 0 && expected.length > 0, `${document} ended with ${code}: ${printed}`);
  assert.deepEqual(
    printed.split('\n').filter((line) => expected.includes(line)),
    expected,
    printed,
  );
}

/** Runs Node.js in `cwd`, and returns the lines that it has printed. Fails with its output if it exits with an error. */
export async function runNode(cwd: string, ...args: string[]): Promise<string[]> {
  // Without this variable, a program that uses node:test reports its failures by its exit code.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const running = promisify(execFile)(process.execPath, args, { cwd, env, timeout: 120_000, killSignal: 'SIGKILL' });
  const { stdout } = await running.catch((error) =>
    assert.fail(`${error.message}${error.signal ?? ''}${error.stdout}`),
  );
  return stdout.split('\n');
}

const COMPILER_OPTIONS = {
  target: 'es2023',
  module: 'nodenext',
  types: ['node'],
  strict: true,
  checkJs: true,
  rewriteRelativeImportExtensions: true,
  rootDir: '.',
  outDir: 'dist',
};

/**
 * Writes `files` (path to text) into a new project, and returns the project's directory. The package's declaration
 * files are the same for all projects, so only api-pages.test.ts has the compiler check them too.
 * The project can import only `scriptorium` and `libraries`.
 */
export function createProject(
  files: Readonly<Record<string, string>>,
  { skipLibCheck = true, libraries = ['@types/node', 'zod'] } = {},
): string {
  const folder = writeTree({
    ...files,
    'package.json': '{ "type": "module" }',
    'tsconfig.json': JSON.stringify({ compilerOptions: { ...COMPILER_OPTIONS, skipLibCheck } }),
  });
  linkPackage(folder);
  linkDependencies(folder, libraries);
  return folder;
}

/** Creates a project, compiles it into its folder `dist`, and returns the project's directory. */
export async function compile(...project: Parameters<typeof createProject>): Promise<string> {
  const folder = createProject(...project);
  await runNode(folder, join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc'));
  return folder;
}
