/** Remembers the acknowledged writes of a benchmark run, so that the run can check later that they are on the disks. */
import { Acknowledgements } from '../../load/readback.ts';
import type { Workload } from '../../load/workload.ts';

/** Every load numbers its commands from 0. Command `n` of load `k` gets the unique number `k * LOAD_SEQUENCES + n`. */
const LOAD_SEQUENCES = 1e12;

export class Written {
  readonly acknowledgements = new Acknowledgements();
  readonly #loads: Workload[] = [];

  /** Number of loads so far. */
  get loads(): number {
    return this.#loads.length;
  }

  /**
   * Registers a new load. Call the returned function for each acknowledgement that the load receives.
   * @param command - Creates the load's commands.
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
