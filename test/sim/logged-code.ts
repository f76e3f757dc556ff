/**
 * Which version of the state machine must answer at which index, worked out from the committed log alone: an order to swap
 * counts if it is made for the version that runs then, and no later entry says that it is skipped.
 */
import type { MachineCode } from '../../src/core/types.ts';
import type { Ghost } from './ghost.ts';
import { answerOf, FIRST_VERSION, FLAWLESS, type Flaws, versionOf } from './versions.ts';
import { demand } from './violation.ts';

interface AdminCommand {
  readonly index: number;
  readonly from: number;
  readonly to: number;
}

const HASH_DIGITS = 32;

/** The module of a version. */
export const codeOf = (version: number): MachineCode => ({
  file: `machine-${version}.js`,
  hash: version.toString(16).padStart(HASH_DIGITS, '0'),
});

export const versionIn = ({ hash }: MachineCode): number => Number.parseInt(hash, 16);

export class LoggedCode {
  readonly #ghost: Ghost;
  readonly #flaws = new Map<number, Flaws>();
  /** How many committed batches were looked at. */
  #seen = 0;
  readonly #adminCommands: AdminCommand[] = [];
  readonly #skipped = new Set<number>();

  constructor(ghost: Ghost) {
    this.#ghost = ghost;
  }

  /** Somebody has written a new version; returns its number. */
  write(flaws: Flaws): number {
    this.#flaws.set(this.newest + 1, flaws);
    return this.newest;
  }

  flawsOf(version: number): Flaws {
    return this.#flaws.get(version) ?? FLAWLESS;
  }

  /** The newest version that was written. */
  get newest(): number {
    return FIRST_VERSION + this.#flaws.size;
  }

  /** How many entries are skipped. */
  get skips(): number {
    this.#poll();
    return this.#skipped.size;
  }

  isSkipped(index: number): boolean {
    this.#poll();
    return this.#skipped.has(index);
  }

  versionAt(index: number): number {
    this.#poll();
    let version = FIRST_VERSION;
    for (const order of this.#adminCommands)
      if (order.index <= index && order.from === version && !this.#skipped.has(order.index)) version = order.to;
    return version;
  }

  /** The answer to a command must come from the version that the log names, and from none if the command is skipped. */
  judge(index: number, command: Uint8Array, answer: { readonly failed: boolean; readonly bytes: Uint8Array }): void {
    const version = this.versionAt(index);
    if (this.isSkipped(index)) {
      demand(answer.failed, 'skipped-answered', () => `entry ${index} by version ${versionOf(answer.bytes)}`);
      return;
    }
    const told = (): string => `entry ${index}: version ${versionOf(answer.bytes)}, the log says ${version}`;
    demand(answer.failed || versionOf(answer.bytes) === version, 'answer-of-other-code', told);
    const isOwn = !answer.failed && Buffer.compare(answer.bytes, answerOf(version, command)) === 0;
    demand(isOwn, 'result-of-another', () => `entry ${index}: ${Buffer.from(answer.bytes).toString('hex')}`);
  }

  /** A read may be answered by the next version before the entry that names it counts as applied. */
  judgeRead(applied: number, answer: Uint8Array): void {
    const version = versionOf(answer);
    const mayBe = version === this.versionAt(applied) || version === this.versionAt(applied + 1);
    demand(mayBe, 'answer-of-other-code', () => `a read at ${applied}: version ${version}`);
  }

  #poll(): void {
    const { nodes } = this.#ghost;
    for (; this.#seen < nodes.length; this.#seen++) {
      const { firstIndex: index, batch } = nodes[this.#seen] as (typeof nodes)[number];
      if (batch.skipped !== undefined) this.#skipped.add(batch.skipped);
      if (batch.swap === undefined) continue;
      this.#adminCommands.push({ index, from: versionIn(batch.swap.from), to: versionIn(batch.swap.to) });
    }
  }
}
