/**
 * Runs scripts and programs on one host of a fleet, over ssh. A fleet is a cluster that `fleet up` has installed. On
 * each host, all files of the fleet are in one folder, `root`.
 */
import { posix } from 'node:path';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { FleetFile, HostEntry } from './fleet-file.ts';
import { refuseUnsafePath, UNSAFE_PATH } from './safe-path.ts';
import { sh } from './shell.ts';
import { type Finished, type SessionOptions, SSH_FAILED, Ssh } from './ssh.ts';

/**
 * Every process that a fleet starts on a host has this environment variable, set to the fleet's id. `fleet down` uses
 * it to find the processes.
 */
export const PROCESS_MARK = 'FLEET_OF_SCRIPTORIUM';

/**
 * The scripts in a host's `undo` folder reverse faults that `stress` injected. `fleet down` passes them this argument,
 * so that they restart no server. A restart might fail, and `fleet down` is about to remove the servers anyway.
 */
export const FOR_REMOVAL = 'for-removal';

/** The path of the `scriptorium` command within an installed copy of this package. */
export const PROGRAM = 'dist/src/cli/main.js';

const TIMEOUT_MILLIS = 120_000;

export interface RunOptions extends Pick<SessionOptions, 'input'> {
  /** Runs the script as root, through `sudo -n` if necessary. */
  readonly asRoot?: boolean;
  /** Default: two minutes. Null means no limit. */
  readonly timeoutMillis?: number | null;
}

export type ProgramOptions = Pick<SessionOptions, 'onLine' | 'signal'>;

/** Shows what is being done on a host. */
export type Progress = (host: Host, text: string) => void;

export class Host {
  readonly name: string;
  /**
   * The fleet's folder on this host. It holds `package` (the installed package, with `node`), `cluster.json`, the
   * operator's certificates in `tls`, the servers' directories, `logs` and `undo`.
   */
  readonly root: string;
  entry: HostEntry;
  readonly ssh: Ssh;
  readonly #fleetId: string;

  constructor({ fleetId, directory, sshConfiguration }: FleetFile, entry: HostEntry) {
    this.name = entry.name;
    this.root = posix.join(directory, `scriptorium-${fleetId}`);
    this.entry = entry;
    this.#fleetId = fleetId;
    this.ssh = new Ssh(entry.name, sshConfiguration);
  }

  /** The IP address or name at which the other hosts reach this host. */
  get address(): string {
    return this.entry.address;
  }

  path(...names: readonly string[]): string {
    return posix.join(this.root, ...names);
  }

  /**
   * Runs a shell script on the host, and resolves with its exit code and output even if it fails. The exit code is 255
   * if `ssh` fails or times out. The script keeps running on the host if the connection breaks.
   */
  run(script: string, { input, asRoot = false, timeoutMillis = TIMEOUT_MILLIS }: RunOptions = {}): Promise<Finished> {
    const marked = this.#marked(script);
    // Some configurations of `sudo` keep the user's PATH, which may lack the sbin directories.
    const raised = sh`script=${`PATH=$PATH:/usr/sbin:/sbin\n${marked}`}
      [ "$(id -u)" = 0 ] || exec sudo -n sh -c "$script"; eval "$script"`;
    return this.ssh.run(asRoot ? raised : marked, { input, timeoutMillis: timeoutMillis ?? undefined });
  }

  /**
   * Runs a script that must succeed, and returns its output. The script stops at the first command that fails, and the
   * call then rejects.
   * @param what The script's task, for the error message, which begins with `cannot ${what}`.
   */
  async must(what: string, script: string, options?: RunOptions): Promise<string> {
    return outputOf(what, await this.run(`set -e; umask 077\n${script}`, options));
  }

  /** Runs the installed `scriptorium` command with these arguments. See the method `program`. */
  scriptorium(args: readonly string[], options: ProgramOptions = {}): Promise<Finished> {
    return this.program([this.path('package', 'node'), this.path('package', PROGRAM), ...args], options);
  }

  /** Runs a program in the fleet's folder. The program gets SIGTERM when `signal` is aborted or the connection ends. */
  program(words: readonly string[], options: ProgramOptions = {}): Promise<Finished> {
    // The ssh session's standard input stays open until `signal` is aborted or the connection ends. A background shell,
    // the watcher, waits for that input to close, and then kills the program.
    const script = sh`cd ${this.root} || exit 4
      exec 3<&0
      ${words} </dev/null 3<&- & program=$!
      (read -r _ <&3; kill $program) >/dev/null 2>&1 & watcher=$!
      wait $program; code=$?
      kill $watcher 2>/dev/null
      exit $code`;
    return this.ssh.run(this.#marked(script), { ...options, holdsInput: true });
  }

  /**
   * Prefixes a script with commands that set the variable PROCESS_MARK, and check that no other user can modify the
   * fleet's folder. Every script repeats the check, because owners and permissions can change at any time.
   */
  #marked(script: string): string {
    return `export ${PROCESS_MARK}=${sh`${this.#fleetId}`}\n${refuseUnsafePath(this.root)}\n${script}`;
  }
}

/** Returns the last three lines of a program's output, joined into one line for an error message. */
export const lastLines = (text: string): string =>
  text
    .trim()
    .split(/\s*\n\s*/)
    .slice(-3)
    .join(' | ')
    .replace(/\p{Cc}/gu, '\ufffd')
    .slice(-800);

/**
 * Returns the standard output of a script that succeeded. Otherwise throws: UNREACHABLE if `ssh` itself failed,
 * FORBIDDEN if another user could modify the fleet's folder, and the code `failure` in all other cases.
 */
export function outputOf(what: string, { code, stdout, stderr }: Finished, failure: ErrorCode = 'IO_ERROR'): string {
  if (code === 0) return stdout;
  const why = lastLines(stderr) || `exit code ${code}`;
  if (code === UNSAFE_PATH) throw new ScriptoriumError('FORBIDDEN', why);
  throw new ScriptoriumError(code === SSH_FAILED ? 'UNREACHABLE' : failure, `cannot ${what}: ${why}`);
}

/** Runs `work` for all hosts concurrently, and waits for all. Rejects with an error that lists each failed host. */
export async function onEach<T>(hosts: readonly Host[], work: (host: Host, at: number) => Promise<T>): Promise<T[]> {
  const results = await Promise.allSettled(hosts.map(work));
  const failures = results.flatMap((result, at) => {
    if (result.status === 'fulfilled') return [];
    if (!isScriptoriumError(result.reason)) throw result.reason;
    return { code: result.reason.code, text: `${hosts[at]!.name}: ${result.reason.message}` };
  });
  if (failures.length > 0) throw new ScriptoriumError(failures[0]!.code, failures.map(({ text }) => text).join('; '));
  return results.map((result) => (result as PromiseFulfilledResult<T>).value);
}

/** Appends `outcome` to a ScriptoriumError's message. `outcome` should give the fleet's state, and what to do next. */
export const withOutcome = (error: unknown, outcome: string): unknown =>
  isScriptoriumError(error)
    ? new ScriptoriumError(error.code, `${error.message}. ${outcome}`, { cause: error })
    : error;
