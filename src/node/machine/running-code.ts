/**
 * Tracks which code runs the state machine, and decides which code upgrades in the log take effect. The decision
 * depends only on the log, so all workers make the same decision.
 *
 * A worker must not apply a log that is for another state machine. So a log begins with a naming command: a special
 * code upgrade that says which machine the log is for. Machines are compared by their `name`, which is found in one of
 * two ways:
 * - For a bundled machine, the log has the bundle's hash and a file name. The file name is only a label: the same
 *   machine is `seats.ts` under tsx and `seats.js` once compiled. So the worker loads the bundle, and reads its `name`.
 * - Engines and built-in state machines have no bundle. The log has their name in place of the file name.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { ANY_HASH, type CodeUpgrade, isNamingCommand, type MachineCode } from '../../core/types.ts';
import { describeCode, isSameCode, versionOf } from './code.ts';

const MODULE_FILE = /\.[cm]?[jt]sx?$/;

/** Whether two names certainly belong to different state machines. Null stands for a machine without a name. */
export const areOtherMachines = (one: string | null, other: string | null): boolean =>
  one !== null && other !== null && one !== other;

export function logIsForOtherMachine(logged: string, own: string): ScriptoriumError {
  const problem = `the log is for the state machine "${logged}", and this worker runs "${own}"`;
  const remedy =
    "start the worker with the machine or engine that the cluster began with, and never change a machine's `name`";
  return new ScriptoriumError('CODE_MISSING', `${problem}; ${remedy}`);
}

/** The state machine or engine that a worker was started with. */
interface OwnMachine {
  /** The machine's name, as `status` shows it. */
  readonly name: string;
  readonly isBundled: boolean;
}

export class RunningCode {
  readonly #ownMachine: OwnMachine;
  #now: MachineCode;
  #isLogged = false;
  #isNamed = false;

  constructor(own: MachineCode, ownMachine: OwnMachine) {
    this.#ownMachine = ownMachine;
    this.#now = own;
  }

  /** Whether the log says which state machine it is for. */
  get isNamed(): boolean {
    return this.#isNamed || this.#isLogged;
  }

  get now(): MachineCode {
    return this.#now;
  }

  /** The code that runs now, if a log entry has recorded it. Otherwise null. */
  get logged(): MachineCode | null {
    return this.#isLogged ? this.#now : null;
  }

  /**
   * Returns true if the code upgrade in the entry `index` must be carried out. Returns false if it has no effect, for
   * example because an earlier upgrade has already replaced the code that this one upgrades from. Throws CODE_MISSING
   * if the log is for another state machine than the worker's.
   */
  obeys(codeUpgrade: CodeUpgrade, index: number): boolean {
    const { from, to } = codeUpgrade;
    if (isNamingCommand(codeUpgrade)) {
      // Only the first naming command counts. A new leader may write a second one.
      if (this.isNamed) return false;
      this.#checkName(to);
      // If `to.hash` is the placeholder ANY_HASH, the command gives only a name, and there is nothing to carry out.
      // With a real hash, the command also selects the code, like any upgrade.
      this.#isNamed = to.hash === ANY_HASH;
      return !this.#isNamed;
    }
    if (isSameCode(this.#now, from)) return true;
    if (this.#isLogged) return false;
    const written = `up to entry ${index}, the log was written for ${describeCode(from)}`;
    throw new ScriptoriumError('CODE_MISSING', `${written}; start this worker with that module`);
  }

  /** Records that a code upgrade was carried out, and that the code `by` runs now. */
  replaced(by: MachineCode): void {
    this.#now = by;
    this.#isLogged = true;
  }

  /** Throws CODE_MISSING if the code in a naming command cannot be the worker's own state machine. */
  #checkName(logged: MachineCode): void {
    const { name, isBundled: isOwnBundled } = this.#ownMachine;
    const isLoggedBundled = versionOf(logged) === null;
    // If both are bundles, `MachineHost` compares their names later, once it has loaded the logged bundle.
    if (isOwnBundled && isLoggedBundled) return;
    if (!isLoggedBundled && logged.file === name) return;
    // Any bundled machine may continue from an old snapshot that identifies its machine only by a file name.
    if (isOwnBundled && logged.hash === ANY_HASH && MODULE_FILE.test(logged.file)) return;
    throw logIsForOtherMachine(logged.file, name);
  }
}
