/** The user at the operator's machine: runs `scriptorium` in an empty folder, and shows what it prints. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Finished } from '../../../src/tools/cluster/command.ts';
import { environment, PROGRAM } from '../../../src/tools/cluster/server-process.ts';
import type { Hosts } from './hosts.ts';
import { TIED } from './shell.ts';

export const CLUSTER = '--cluster fleet/cluster.json';

export interface Running {
  readonly finished: Promise<Finished>;
  /** What the command has printed so far. */
  readonly printed: Omit<Finished, 'code'>;
  readonly isOver: boolean;
  /** Sends SIGKILL, so that the command cannot clean up. */
  kill(): Promise<void>;
}

export class Operator {
  readonly #hosts: Hosts;
  readonly #program: string;
  readonly #home: string;

  constructor(hosts: Hosts, program = PROGRAM) {
    this.#hosts = hosts;
    this.#program = program;
    this.#home = join(hosts.folder, 'operator');
    mkdirSync(this.#home);
  }

  async fleetUp(): Promise<void> {
    await this.run(`fleet up --ssh vm1,vm2,vm3 --dir /mnt/nvme --ssh-config ${this.#hosts.sshConfig}`);
  }

  /** Returns what the command printed. Throws if it ends with another code. */
  async run(command: string, expectedCode = 0): Promise<string> {
    const began = performance.now();
    const { code, stdout } = await this.start(command).finished;
    console.log(`  (${secondsSince(began)} s)`);
    assert.equal(code, expectedCode, `the exit code of \`${command}\``);
    return stdout;
  }

  start(command: string, isShown = true): Running {
    if (isShown) console.log(`  $ scriptorium ${command}`);
    const child = spawn('setpriv', [...TIED, process.execPath, this.#program, ...command.split(' ')], {
      cwd: this.#home,
      env: { ...environment(), TMPDIR: this.#hosts.folder },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const printed = { stdout: '', stderr: '' };
    for (const stream of ['stdout', 'stderr'] as const)
      createInterface(child[stream]).on('line', (line) => {
        printed[stream] += `${line}\n`;
        if (isShown) console.log(`    ${line}`);
      });
    const finished = once(child, 'close').then(([code]) => ({ code: code as number | null, ...printed }));
    return {
      finished,
      printed,
      get isOver() {
        return child.exitCode !== null;
      },
      async kill() {
        child.kill('SIGKILL');
        await finished;
      },
    };
  }

  path(file: string): string {
    return join(this.#home, file);
  }

  read(file: string): string {
    return readFileSync(this.path(file), 'utf8');
  }
}

export const secondsSince = (began: number): number => Math.round((performance.now() - began) / 1000);
