/** Carries out the commands of docs/guides/several-hosts.md, each on the host where the guide has it run. */

import { cpSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { type Finished, runCommand } from '../../../src/tools/cluster/command.ts';
import { PROGRAM, ServerProcess } from '../../../src/tools/cluster/server-process.ts';
import { ROOT } from '../../harness/root.ts';
import type { HostNumber, Network } from './network.ts';

/** This file runs from dist/test/e2e/hosts. */
const GUIDE = join(ROOT, 'docs', 'guides', 'several-hosts.md');

/** The operator's own machine. */
const OPERATOR: HostNumber = 100;

export class Guide {
  readonly #network: Network;
  readonly #disks: string;
  readonly #text = readFileSync(GUIDE, 'utf8');
  readonly #commands: readonly string[];

  /** `disks`: a directory in which each host gets one that stands for its disk. */
  constructor(network: Network, disks: string) {
    this.#network = network;
    this.#disks = disks;
    const blocks = [...this.#text.matchAll(/^ *```sh\n(.*?)^ *```$/gms)];
    this.#commands = blocks.flatMap(([, block = '']) => block.trim().split(/\n\s*/));
    this.addHost(OPERATOR);
  }

  addHost(host: HostNumber): void {
    this.#network.add(host);
    for (const directory of ['var/lib/scriptorium', 'etc/scriptorium', 'home'])
      mkdirSync(join(this.#disks, String(host), directory), { recursive: true });
  }

  /** The commands of the guide that begin like this. `change` replaces words, as in "do the same for w2". */
  commands(start: string, change: Readonly<Record<string, string>> = {}): readonly string[] {
    const found = this.#commands.filter((command) => command.startsWith(start));
    if (found.length === 0) throw new Error(`the guide has no command \`${start}\` any more`);
    return found.map((command) =>
      Object.entries(change).reduce((text, [word, other]) => text.replaceAll(word, other), command),
    );
  }

  /** The addresses in the line of the guide that has this word. */
  addressesIn(word: string): readonly string[] {
    const line = this.#text.split('\n').find((text) => text.includes(word)) ?? '';
    return [...line.matchAll(/[\d.]+:\d+/g)].map(([address]) => address);
  }

  /** Runs commands on the operator's machine, one after the other. Returns what the last one printed. */
  async operate(...commands: readonly string[]): Promise<string> {
    let finished: Finished | null = null;
    for (const command of commands) {
      const [program, ...words] = this.#words(OPERATOR, command);
      if (program === 'scp') {
        this.#copy(command);
        continue;
      }
      const [ip = '', ...within] = this.#network.on(OPERATOR);
      finished = await runCommand(ip, ...within, process.execPath, PROGRAM, ...words);
      // `status` also ends with 5 while a server is down, and has printed what it knows.
      const hasWorked = finished.code === 0 || (words[0] === 'status' && finished.code === 5);
      if (!hasWorked) throw new Error(`${command}: ${finished.code}\n${finished.stdout}${finished.stderr}`);
    }
    return finished?.stdout ?? '';
  }

  /** Runs a command that starts a server on this host. */
  serve(host: HostNumber, command: string): Promise<ServerProcess> {
    const [, ...words] = this.#words(host, command);
    return ServerProcess.start(words, { within: this.#network.on(host) });
  }

  /** Where a file of this host is. Paths without a slash at the start are below the home directory. */
  path(host: HostNumber, path: string): string {
    return join(this.#disks, String(host), path.startsWith('/') ? path : join('home', path));
  }

  #words(host: HostNumber, command: string): readonly string[] {
    const isPath = /^(\/|cluster\b)/;
    return command
      .split(' ')
      .map((word) => (isPath.test(word) ? this.path(host, word) : this.#network.translate(word)));
  }

  #copy(command: string): void {
    const operands = command.split(' ').filter((word) => !word.startsWith('-'));
    const [, number, to = ''] = /^10\.0\.0\.(\d+):(.*)$/.exec(operands.at(-1)!)!;
    for (const from of operands.slice(1, -1)) {
      const target = this.path(Number(number), to);
      cpSync(resolve(this.path(OPERATOR, from)), to.endsWith('/') ? join(target, basename(from)) : target, {
        recursive: true,
      });
    }
  }
}
