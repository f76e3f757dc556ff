/** The setup of a benchmark, besides its hardware. */
import { loadavg } from 'node:os';
import { VERSION } from '../../base/version.ts';
import type { MeasuredSystem } from '../load/subject.ts';

export interface Environment extends Pick<MeasuredSystem, 'transport' | 'directIo' | 'scribes' | 'writeMode'> {
  readonly time: string;
  readonly node: string;
  readonly version: string;
  /** Of the load's host, over the last minute. */
  readonly loadAverage: number;
}

export function describeEnvironment({ scribes, writeMode, transport, directIo }: MeasuredSystem): Environment {
  const time = new Date().toISOString();
  const loadAverage = loadavg()[0] ?? 0;
  return { time, node: process.version, version: VERSION, loadAverage, scribes, writeMode, transport, directIo };
}
