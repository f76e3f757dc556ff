/**
 * Which code runs a state machine, and which orders in the log to replace it are obeyed. Every worker decides alike.
 *
 * A worker must not apply a log that is for another state machine. The identity of a machine is its `name`. The log has a file's
 * name beside the hash of each bundle, but that is only a label: the same machine is `seats.ts` under tsx and `seats.js` once
 * it is compiled. So a worker loads the code that the log names, as it must anyway, and compares the name that it finds there
 * with that of its own machine. Engines and the machines of this package have no bundle, and their label is their name.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { ANY_HASH, type CodeUpgrade, isNamingCommand, type MachineCode } from '../../core/types.ts';
import { describeCode, isSameCode, versionOf } from './code.ts';

const MODULE_FILE = /\.[cm]?[jt]sx?$/;

/** Whether two names, null for a machine that has none, are known to belong to different state machines. */
export const areOtherMachines = (one: string | null, other: string | null): boolean =>
  one !== null && other !== null && one !== other;

export function logIsForOtherMachine(logged: string, own: string): ScriptoriumError {
  const problem = `the log is for the state machine "${logged}", and this worker runs "${own}"`;
  const remedy =
    'start it with the machine or engine with which the cluster began, and do not change the `name` of a machine';
  return new ScriptoriumError('CODE_MISSING', `${problem}; ${remedy}`);
}

/** The state machine or engine that a worker was started with. */
interface OwnMachine {
  /** As `status` shows it. */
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

  /** The code that runs now if the log names it, otherwise null. */
  get logged(): MachineCode | null {
    return this.#isLogged ? this.#now : null;
  }

  /**
   * Returns false for an order in the entry `index` that changes no code, as when another order came first. Throws
   * CODE_MISSING if the log is for another state machine than this worker has.
   */
  obeys(codeUpgrade: CodeUpgrade, index: number): boolean {
    const { from, to } = codeUpgrade;
    if (isNamingCommand(codeUpgrade)) {
      // A second leader may have written a name before it knew of the first one. It says nothing.
      if (this.isNamed) return false;
      this.#checkName(to);
      this.#isNamed = to.hash === ANY_HASH;
      return !this.#isNamed;
    }
    if (isSameCode(this.#now, from)) return true;
    if (this.#isLogged) return false;
    const written = `up to entry ${index}, the log was written for ${describeCode(from)}`;
    throw new ScriptoriumError('CODE_MISSING', `${written}; start this worker with that module`);
  }

  /** The order was obeyed: this code runs now. */
  replaced(by: MachineCode): void {
    this.#now = by;
    this.#isLogged = true;
  }

  #checkName(logged: MachineCode): void {
    const { name, isBundled: isOwnBundled } = this.#ownMachine;
    const isLoggedBundled = versionOf(logged) === null;
    // The names of two bundles are compared when the logged one is loaded.
    if (isOwnBundled && isLoggedBundled) return;
    if (!isLoggedBundled && logged.file === name) return;
    // A snapshot of an earlier version may have the name of a file and no hash. That says only that it was made by a module.
    if (isOwnBundled && logged.hash === ANY_HASH && MODULE_FILE.test(logged.file)) return;
    throw logIsForOtherMachine(logged.file, name);
  }
}
