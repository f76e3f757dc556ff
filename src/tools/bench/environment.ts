/** Describes the machine and setup of a benchmark. Only figures from the same setup are comparable. */
import { statfs } from 'node:fs/promises';
import { availableParallelism, cpus, loadavg, release, totalmem } from 'node:os';
import { VERSION } from '../../base/version.ts';
import { deviceOf } from '../../storage/device.ts';

export interface Environment {
  readonly time: string;
  readonly node: string;
  readonly kernel: string;
  readonly cpu: string;
  readonly cores: number;
  readonly memoryBytes: number;
  /** The kernel's load average over the last minute. A value above `cores` means that the machine was busy. */
  readonly loadAverage: number;
  /** Number of scribes that store each entry; null if the benchmark uses no scribes. */
  readonly scribes: number | null;
  /** File system of the data directory; null if the scribes run on another machine. */
  readonly fileSystem: string | null;
  /** The disk with its model and cache mode, as in `nvme0n1 (Samsung SSD 990, write back)`; null if unknown. */
  readonly device: string | null;
  readonly writeMode: string | null;
  readonly transport: string;
  /** Whether writes bypass the page cache (O_DIRECT); null if unknown. */
  readonly directIo: boolean | null;
  readonly version: string;
}

const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  61267: 'ext4',
  1481003842: 'xfs',
  2435016766: 'btrfs',
  16914836: 'tmpfs',
  2035054128: 'overlayfs',
  801189825: 'zfs',
};

export async function fileSystemOf(directory: string): Promise<string> {
  const { type } = await statfs(directory);
  return FILE_SYSTEMS[type] ?? `0x${type.toString(16)}`;
}

/** The part of the environment that the caller must supply. `directory` is null if the scribes run elsewhere. */
type Measured = Pick<Environment, 'transport' | 'directIo' | 'scribes' | 'writeMode'> & {
  readonly directory: string | null;
};

export async function describeEnvironment(measured: Measured): Promise<Environment> {
  return {
    time: new Date().toISOString(),
    node: process.version,
    kernel: release(),
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryBytes: totalmem(),
    loadAverage: loadavg()[0] ?? 0,
    scribes: measured.scribes,
    fileSystem: measured.directory === null ? null : await fileSystemOf(measured.directory),
    device: measured.directory === null ? null : deviceOf(measured.directory),
    writeMode: measured.writeMode,
    transport: measured.transport,
    directIo: measured.directIo,
    version: VERSION,
  };
}
