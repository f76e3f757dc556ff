/** Limits the disk writes or the processor time of processes, with control groups of version 1 or 2. Needs root. */
import { existsSync, mkdirSync, rmdirSync, statSync, writeFileSync } from 'node:fs';

const ROOT = '/sys/fs/cgroup';
const PERIOD_MICROS = 20_000;

/** A controller, and what to write into its files. */
type Rule = readonly [controller: string, files: Readonly<Record<string, string>>];

export class ControlGroup {
  /** The path of the group's `cgroup.procs`. A process whose id is written there is limited, as are its children. */
  readonly processes: string;
  readonly #path: string;

  private constructor(path: string) {
    this.#path = path;
    this.processes = `${path}/cgroup.procs`;
  }

  /** Creates a group that limits writes to the disk of `path`. Returns the reason if that is impossible here. */
  static forWrites(path: string, bytesPerSecond: number): ControlGroup | string {
    const { dev } = statSync(path);
    const device = `${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}`;
    return ControlGroup.#create(
      ['blkio', { 'blkio.throttle.write_bps_device': `${device} ${bytesPerSecond}` }],
      ['io', { 'io.max': `${device} wbps=${bytesPerSecond}` }],
    );
  }

  /** Creates a group that may use `share` of one core. Returns the reason if that is impossible here. */
  static forProcessor(share: number): ControlGroup | string {
    const quota = share * PERIOD_MICROS;
    return ControlGroup.#create(
      ['cpu', { 'cpu.cfs_period_us': `${PERIOD_MICROS}`, 'cpu.cfs_quota_us': `${quota}` }],
      ['cpu', { 'cpu.max': `${quota} ${PERIOD_MICROS}` }],
    );
  }

  static #create(version1: Rule, version2: Rule): ControlGroup | string {
    const isUnified = existsSync(`${ROOT}/cgroup.controllers`);
    const [controller, files] = isUnified ? version2 : version1;
    const path = `${isUnified ? ROOT : `${ROOT}/${controller}`}/scriptorium-${controller}-${process.pid}`;
    try {
      if (isUnified) writeFileSync(`${ROOT}/cgroup.subtree_control`, `+${controller}`);
      mkdirSync(path);
      for (const [name, text] of Object.entries(files)) writeFileSync(`${path}/${name}`, text);
      return new ControlGroup(path);
    } catch (error) {
      if (existsSync(path)) rmdirSync(path);
      return `no control group here limits ${controller}: ${(error as Error).message}`;
    }
  }

  add(pid: number): void {
    writeFileSync(this.processes, String(pid));
  }

  /** Removes the group. All of its processes must have ended. */
  remove(): void {
    rmdirSync(this.#path);
  }
}
