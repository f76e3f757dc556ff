/**
 * A proposal that reaches a worker by a direct call from the same process, rather than over a link. If the proposal is
 * refused and retried, the same object is used again.
 */

import type { EntryWriter } from '../../../wire/batch/entries.ts';
import type { Call } from '../../client/calls.ts';
import type { EncodedCommands } from '../../client/encoded-commands.ts';
import type { Proposed } from '../../client/results.ts';
import type { Proposal, Settlement } from './proposals.ts';

export class OwnProposal implements Proposal {
  readonly call: Call<Proposed>;
  readonly commands: EncodedCommands;
  readonly #settled: (proposal: OwnProposal, settlement: Settlement) => void;

  /** `settled` receives the result. All proposals of a worker share this function, to avoid a closure per proposal. */
  constructor(
    call: Call<Proposed>,
    commands: EncodedCommands,
    settled: (proposal: OwnProposal, settlement: Settlement) => void,
  ) {
    this.call = call;
    this.commands = commands;
    this.#settled = settled;
  }

  get count(): number {
    return this.commands.count;
  }

  get bytes(): number {
    return this.commands.bytes;
  }

  get outOfLineValue(): Uint8Array | undefined {
    return this.commands.outOfLineValue;
  }

  get evenIfFull(): boolean {
    return this.call.evenIfFull;
  }

  get isWithdrawn(): boolean {
    return this.call.settled;
  }

  get timeoutMillis(): number {
    return this.call.remainingMillis / 2;
  }

  write(writer: EntryWriter): void {
    this.commands.writeTo(writer, this.call.sessionHeader(this.count));
  }

  settle(settlement: Settlement): void {
    this.#settled(this, settlement);
  }
}
