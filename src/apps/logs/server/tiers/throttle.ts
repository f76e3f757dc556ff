/**
 * Slows appends down to the speed of the packer. While the tails are at their bound, commands wait at the leader in the
 * order in which they came. They are not in the log yet, so one that waits too long is certainly not executed.
 */
import { systemClock } from '../../../../base/clock.ts';
import { ScriptoriumError } from '../../../../base/errors.ts';

const MAX_HELD_BYTES = 16 * 1024 * 1024;

export interface Held {
  readonly bytes: number;
  readonly timeoutMillis: number;
  release(): void;
  refuse(error: ScriptoriumError): void;
}

export class Throttle {
  /** As last measured, and all that has passed since. */
  #tailBytes = 0;
  #maxTailBytes = Number.POSITIVE_INFINITY;
  /** With the function that cancels the timeout of each. */
  readonly #held = new Map<Held, () => void>();
  #heldBytes = 0;
  readonly #whySlow: () => string | null;

  constructor(whySlow: () => string | null) {
    this.#whySlow = whySlow;
  }

  get tailBytes(): number {
    return this.#tailBytes;
  }

  /** If false, the command must be given to `hold`. */
  passes(bytes: number): boolean {
    if (this.#held.size > 0 || this.#tailBytes >= this.#maxTailBytes) return false;
    this.#tailBytes += bytes;
    return true;
  }

  hold(command: Held): void {
    if (this.#heldBytes + command.bytes > MAX_HELD_BYTES) {
      command.refuse(this.#overloaded());
      return;
    }
    const cancel = systemClock.setTimer(command.timeoutMillis, () => {
      this.#remove(command);
      command.refuse(this.#overloaded());
    });
    this.#held.set(command, cancel);
    this.#heldBytes += command.bytes;
  }

  measured(tailBytes: number, maxTailBytes: number): void {
    this.#tailBytes = tailBytes;
    this.#maxTailBytes = maxTailBytes;
    for (const command of this.#held.keys()) {
      if (this.#tailBytes >= maxTailBytes) return;
      this.#tailBytes += command.bytes;
      this.#remove(command);
      command.release();
    }
  }

  /** Lets everything pass, because this worker does not lead. */
  lift(): void {
    this.measured(0, Number.POSITIVE_INFINITY);
  }

  #remove(command: Held): void {
    this.#held.get(command)?.();
    this.#held.delete(command);
    this.#heldBytes -= command.bytes;
  }

  #overloaded(): ScriptoriumError {
    const why = this.#whySlow() ?? 'they come faster than the scribes store them';
    return new ScriptoriumError('OVERLOADED', `records of named logs wait to be packed (${why}); slow down and retry`);
  }
}
