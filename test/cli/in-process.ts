/**
 * Runs a `scriptorium` command in the test's process, with the output and the exit code that its own process would have.
 * A new process spends most of its time on loading modules, so this is the way to test what a command does and says.
 * Use program.ts for what needs a process: servers, measurements, signals and pipes.
 *
 * The command sees no SCRIPTORIUM_ variables. Commands that run at the same time must not name different shards.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { runCommandLine } from '../../src/cli/command-line.ts';
import { type Finished, scriptorium } from '../../src/tools/cluster/command.ts';
import type { LocalCluster } from '../../src/tools/cluster/local-cluster.ts';

// The test runner reports on standard output too, so only the writes that descend from a command are captured.
const captured = new AsyncLocalStorage<{ stdout: string; stderr: string }>();
for (const name of ['stdout', 'stderr'] as const)
  process[name].write = new Proxy(process[name].write, {
    apply(write, stream, args) {
      const printed = captured.getStore();
      if (printed === undefined) return Reflect.apply(write, stream, args);
      printed[name] += args[0];
      const written = args.at(-1);
      if (typeof written === 'function') process.nextTick(written);
      return true;
    },
  });

/** These commands take over the output or the signals of their process. */
const NEEDING_A_PROCESS = /^(scribe|worker|node|dev|demo|new|init|top|fleet|tune|stress|bench(?! compare))\b/;

const needsProcess = (args: readonly string[]): boolean => NEEDING_A_PROCESS.test(args.join(' '));

export async function runHere(...args: readonly string[]): Promise<Finished> {
  assert.ok(!needsProcess(args), `${args[0]} needs a process of its own`);
  const printed = { stdout: '', stderr: '' };
  const code = await captured.run(printed, () => runCommandLine(args, {}));
  return { code, ...printed };
}

/** Runs the command here if it can, and otherwise in a process of its own. */
export const runAnywhere = (...args: readonly string[]): Promise<Finished> =>
  (needsProcess(args) ? scriptorium : runHere)(...args);

/** Runs the command, which must succeed. Returns its standard output. */
export async function succeedHere(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(...args);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Runs the command on a cluster, where it must succeed. Returns its standard output. */
export const operate = ({ clusterFile }: LocalCluster, ...args: readonly string[]): Promise<string> =>
  succeedHere(...args, '--cluster', clusterFile);
