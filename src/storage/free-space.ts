/** The only place where a server asks for the free space of a disk. */
import { statfs } from 'node:fs/promises';

/** Bytes that this process may still use in the file system of `directory`; null if the system does not tell. */
export async function freeBytes(directory: string): Promise<number | null> {
  const disk = await statfs(directory).catch(() => null);
  return disk === null ? null : disk.bavail * disk.bsize;
}
