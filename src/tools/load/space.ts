/** Keeps a benchmark from filling a disk that other programs may need. */
import { ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { freeBytes } from '../../storage/device.ts';
import { makeScratchDirectory } from '../../storage/scratch-directory.ts';

/** The logs and snapshots of three scribes usually take less than two thirds of this. */
const NEEDED_GIB = 3;
/** A load ends when less than this is free. The fastest drives write about as much between two checks. */
const RESERVE_BYTES = 768 * 2 ** 20;
const CHECK_MILLIS = 100;

/** Rejects with BAD_OPTION if `directory` cannot be written to, and with NO_SPACE if it has too little room for a benchmark. */
export async function checkSpace(directory: string): Promise<void> {
  await using _ = await makeScratchDirectory(directory);
  const free = await freeBytes(directory);
  if (free === null || free >= NEEDED_GIB * 2 ** 30) return;
  throw new ScriptoriumError(
    'NO_SPACE',
    `${directory} has less than ${NEEDED_GIB} GiB free, so nothing was measured; choose another --dir`,
  );
}

/** Calls `onShort` once, when the disk of `directory` is nearly full. Does nothing if `directory` is null. */
export class SpaceWatch implements Disposable {
  #timer: NodeJS.Timeout | undefined;

  constructor(directory: string | null, onShort: (error: ScriptoriumError) => void) {
    if (directory === null) return;
    this.#timer = setInterval(async () => {
      const free = await freeBytes(directory);
      if (free === null || free >= RESERVE_BYTES || this.#timer === undefined) return;
      this[Symbol.dispose]();
      const message = `the load was stopped, because only ${formatBytes(free)} of disk space were left; use a larger disk`;
      onShort(new ScriptoriumError('NO_SPACE', message));
    }, CHECK_MILLIS);
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
