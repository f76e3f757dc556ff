/** Describes the software and configuration with which a benchmark ran. The hardware is in ../load/hardware.ts. */
import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { VERSION } from '../../base/version.ts';
import type { MeasuredSystem } from '../load/subject.ts';

export interface Environment extends Pick<MeasuredSystem, 'transport' | 'directIo' | 'scribes' | 'writeMode'> {
  /** The directory that holds the system's temporary directory. Null for a running cluster, absent in older reports. */
  readonly directory?: string | null;
  /** When the run began, in ISO 8601. */
  readonly time: string;
  /** The version of Node.js. */
  readonly node: string;
  /** The version of Scriptorium. */
  readonly version: string;
  /** The one-minute load average of the host that runs the benchmark. */
  readonly loadAverage: number;
}

export function describeEnvironment(system: MeasuredSystem): Environment {
  const { scribes, writeMode, transport, directIo } = system;
  const directory = system.directory && resolve(system.directory, '..');
  const time = new Date().toISOString();
  const loadAverage = loadavg()[0] ?? 0;
  return {
    directory,
    time,
    node: process.version,
    version: VERSION,
    loadAverage,
    scribes,
    writeMode,
    transport,
    directIo,
  };
}
