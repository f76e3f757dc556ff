/** Remembers the acknowledged writes of all loads of a run, so that they can be looked for on the disks afterwards. */
import { Acknowledgements } from '../../load/readback.ts';
import type { Workload } from '../../load/workload.ts';

/** Every load numbers its commands from 0. Adding this much for each earlier load makes the numbers unique. */
const LOAD_SEQUENCES = 1e12;

export class Written {
  readonly acknowledgements = new Acknowledgements();
  readonly #loads: Workload[] = [];

  /** Number of loads so far. */
  get loads(): number {
    return this.#loads.length;
  }

  /**
   * Registers a new load, whose commands `command` creates. Returns the function to call for every acknowledged call of
   * this load.
   */
  begin(command: Workload): (firstIndex: number, firstSequence: number, count: number) => void {
    const base = this.#loads.length * LOAD_SEQUENCES;
    this.#loads.push(command);
    return (index, sequence, count) => this.acknowledgements.add(index, base + sequence, count);
  }

  /** Recreates the bytes of a command from its unique sequence number, as stored in `acknowledgements`. */
  readonly command = (sequence: number): Buffer =>
    this.#loads[Math.floor(sequence / LOAD_SEQUENCES)]!(sequence % LOAD_SEQUENCES);
}
