/** Remembers what several loads have written, so that all of it can be looked for afterwards. */
import { Acknowledgements } from '../../load/readback.ts';
import type { Workload } from '../../load/workload.ts';

/** Every load counts its commands from 0. This number is added for each load, to tell their commands apart. */
const LOAD_SEQUENCES = 1e12;

export class Written {
  readonly acknowledgements = new Acknowledgements();
  readonly #loads: Workload[] = [];

  /** Number of loads so far. */
  get loads(): number {
    return this.#loads.length;
  }

  /** Begins a load. Returns the function to call for every acknowledged call of this load. */
  begin(command: Workload): (firstIndex: number, firstSequence: number, count: number) => void {
    const base = this.#loads.length * LOAD_SEQUENCES;
    this.#loads.push(command);
    return (index, sequence, count) => this.acknowledgements.add(index, base + sequence, count);
  }

  /** Makes again what was written under a sequence number of `acknowledgements`. */
  readonly command = (sequence: number): Buffer =>
    this.#loads[Math.floor(sequence / LOAD_SEQUENCES)]!(sequence % LOAD_SEQUENCES);
}
