/** Lists the loads to try. */
import type { Load } from './subject.ts';

const BATCHES = [1, 8, 64, 512];
const MAX_OUTSTANDING = 4096;
/** Workers and logs refuse calls when 64 MiB of them wait. Stay far below. */
const MAX_BYTES_IN_FLIGHT = 16 * 1024 * 1024;
const MAX_BYTES_PER_CALL = 1024 * 1024;
/** About what a command and its place in a batch need besides the value. */
const BYTES_AROUND_VALUE = 48;

export function loadsFor(valueBytes: number): readonly Load[] {
  const loads: Load[] = [];
  for (const batch of BATCHES)
    for (let outstanding = 1; outstanding <= MAX_OUTSTANDING; outstanding *= 2) {
      const callBytes = batch * (valueBytes + BYTES_AROUND_VALUE);
      if (batch > 1 && callBytes > MAX_BYTES_PER_CALL) continue;
      if (outstanding === 1 || outstanding * callBytes <= MAX_BYTES_IN_FLIGHT) loads.push({ outstanding, batch });
    }
  return loads;
}
