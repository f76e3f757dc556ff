/** Asks the operating system for the name and the free space of the disk that holds a directory. */
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

/** Reads a small file in /sys. Returns an empty string if the file does not exist. */
function readLine(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

/** Describes the disk that holds `directory`, as in `nvme0n1 (Samsung SSD 990, write back, FUA)`; null if unknown. */
export function deviceOf(directory: string): string | null {
  let device: string;
  try {
    const { dev } = statSync(directory);
    const major = Math.floor(dev / 256) % 4096;
    const minor = (dev % 256) + Math.floor(dev / 2 ** 20) * 256;
    device = realpathSync(`/sys/dev/block/${major}:${minor}`);
  } catch {
    return null;
  }
  const disk = readLine(join(device, 'partition')) === '' ? device : dirname(device);
  const attribute = (name: string): string => readLine(join(disk, name));
  // FUA (force unit access) makes a single write durable. Without it, each durable write flushes the disk's whole
  // cache.
  const details = [
    attribute('device/model'),
    attribute('queue/write_cache'),
    { 0: 'no FUA', 1: 'FUA' }[attribute('queue/fua')] ?? '',
  ];
  return `${basename(device)} (${details.filter((detail) => detail !== '').join(', ')})`;
}

/**
 * Returns how many bytes this process may still use in the file system of `directory`, or null if that is unknown.
 * Servers get their free space only through this function.
 */
export async function freeBytes(directory: string): Promise<number | null> {
  const disk = await statfs(directory).catch(() => null);
  return disk === null ? null : disk.bavail * disk.bsize;
}
