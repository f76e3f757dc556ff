/**
 * Builds the cluster of docs/guides/several-hosts.md with the guide's own commands, on hosts that are network
 * namespaces. A program writes while hosts are cut off and change their addresses.
 */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { test } from 'node:test';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { PROGRAM, ServerProcess } from '../../../src/tools/cluster/server-process.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { succeedHere } from '../../cli/in-process.ts';
import { ROOT } from '../../harness/root.ts';
import { rotation } from '../../harness/rotation.ts';
import { fileOn } from '../../manual/snippets.ts';
import { outputOf, project } from '../../platforms/programs.ts';
import { isolate } from '../fleet/shell.ts';
import { type HostNumber, NAMINGS, NEEDS_NAMESPACES, Network } from './network.ts';

// Carries out the commands of docs/guides/several-hosts.md, each on the host where the guide has it run.

/** This file runs from dist/test/e2e/hosts. */
const GUIDE = join(ROOT, 'docs', 'guides', 'several-hosts.md');

/** The operator's own machine. */
const OPERATOR: HostNumber = 100;

class Guide {
  readonly #network: Network;
  readonly #disks: string;
  readonly #text = readFileSync(GUIDE, 'utf8');
  readonly #commands: readonly string[];

  /** `disks` is a directory in which each host gets a subdirectory that stands for its disk. */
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

  /** Returns the guide's commands that begin with `start`. `change` replaces words, as in "do the same for w2". */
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
    let printed = '';
    for (const command of commands) {
      const [program, ...words] = this.#words(OPERATOR, command);
      if (program === 'scp') {
        this.#copy(command);
        continue;
      }
      // Making a certificate needs no network, so it needs no process on the operator's host.
      if (words[0] === 'certificate') {
        printed = await succeedHere(...words);
        continue;
      }
      const [ip = '', ...within] = this.#network.on(OPERATOR);
      const finished = await runCommand(ip, ...within, process.execPath, PROGRAM, ...words);
      // `status` also ends with 5 while a server is down, and has printed what it knows.
      const hasWorked = finished.code === 0 || (words[0] === 'status' && finished.code === 5);
      if (!hasWorked) throw new Error(`${command}: ${finished.code}\n${finished.stdout}${finished.stderr}`);
      printed = finished.stdout;
    }
    return printed;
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

// The servers and the program of the guide, each on its host.

const HOSTS: Readonly<Record<string, HostNumber>> = { a: 1, b: 2, c: 3, w1: 11, w2: 12, program: 21 };
const SCRIBES = ['a', 'b', 'c'];
const WORKERS = ['w1', 'w2'];
const WRITER = join(import.meta.dirname, 'program.js');
/** The program needs three seconds for this many answers, so each fault lasts at least that long. */
const ANSWERS = 100;

/** The part of `status --json` that is looked at. */
interface Status {
  readonly leader: string | null;
  readonly scribes: readonly { readonly scribeId: string; readonly state: string; readonly address: string }[];
  readonly workers: readonly { readonly workerId: string }[];
}

class Hosts {
  readonly #network: Network;
  readonly #guide: Guide;
  readonly #servers = new Map<string, ServerProcess>();

  constructor(network: Network, disks: string) {
    this.#network = network;
    this.#guide = new Guide(network, disks);
    for (const host of Object.values(HOSTS)) this.#guide.addHost(host);
  }

  /** Follows the guide to its end. */
  async start(): Promise<void> {
    const guide = this.#guide;
    await guide.operate(...guide.commands('scriptorium certificate init'));
    for (const id of SCRIBES) {
      const same = { 'scribe a': `scribe ${id}`, 'cluster/a 10.0.0.1': `cluster/${id} 10.0.0.${HOSTS[id]}` };
      await guide.operate(...guide.commands('scriptorium certificate scribe', same));
      await guide.operate(...guide.commands('scp -r cluster/a', same));
    }
    await this.#startScribes(SCRIBES);
    for (const id of WORKERS) {
      const same = { w1: id, '10.0.0.11': `10.0.0.${HOSTS[id]}` };
      await guide.operate(...guide.commands('scriptorium certificate worker', same));
      await guide.operate(...guide.commands('scp -r cluster/w1', same));
      await this.#serve(id, guide.commands('scriptorium worker', same));
    }
    await this.untilAllAnswer();
    await guide.operate(...guide.commands('scriptorium certificate client'), ...guide.commands('scp -r cluster/shop'));
    const workers = guide.addressesIn('Client.connect').map((address) => this.#network.translate(address));
    const program = await ServerProcess.start([guide.path(HOSTS.program!, 'shop-tls'), ...workers], {
      program: WRITER,
      within: this.#network.on(HOSTS.program!),
    });
    this.#servers.set('program', program);
    await this.moreAnswers();
  }

  /** Rejects if `check` finds anything. */
  async check(): Promise<void> {
    await this.#guide.operate(...this.#guide.commands('scriptorium status', { status: 'check' }));
  }

  cutOff(id: string): void {
    this.#network.cutOff(HOSTS[id]!);
  }

  heal(id: string): void {
    this.#network.heal(HOSTS[id]!);
  }

  /** Gives the hosts of these scribes other addresses, and starts them there (docs/operating/peers.md). */
  async move(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      await this.#servers.get(id)!.stop();
      this.#network.move(HOSTS[id]!);
    }
    await this.#startScribes(ids);
  }

  async leader(): Promise<string> {
    return await until('a leader', async () => (await this.#status())?.leader ?? undefined);
  }

  async untilAllAnswer(): Promise<void> {
    await until('all servers to answer', async () => {
      const status = await this.#status();
      const sound = status?.scribes.filter(({ state }) => state === 'ok');
      return sound?.length === SCRIBES.length && status?.workers.length === WORKERS.length ? true : undefined;
    });
  }

  /** Waits until the program got answers to calls that it has made from now on. */
  async moreAnswers(): Promise<void> {
    const answers = (): number => Number(this.#servers.get('program')!.output.trim().split('\n').at(-1));
    const before = answers();
    await until('answers to the program', () => {
      if (!this.#servers.get('program')!.running) throw new Error('a call of the program failed');
      return answers() > before + ANSWERS ? true : undefined;
    });
  }

  /** Rejects if a call failed or took effect twice. */
  async stopProgram(): Promise<void> {
    const program = this.#servers.get('program')!;
    program.kill('SIGTERM');
    const { code } = await program.exited;
    if (code !== 0) throw new Error(`the program ended with ${code}`);
  }

  /** Runs the short program that the guide shows, in the home directory of its host. Returns what it has printed. */
  runSnippet(): Promise<string> {
    const folder = project({ 'main.mjs': this.#network.translate(fileOn('guides/several-hosts.md', 'main.ts')) });
    const atHome = [...this.#network.on(HOSTS.program!), 'env', '-C', this.#guide.path(HOSTS.program!, '.')];
    return outputOf(...atHome, process.execPath, join(folder, 'main.mjs'));
  }

  output(): string {
    return [...this.#servers].map(([id, { output }]) => `--- ${id}\n${output}`).join('\n');
  }

  async end(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.killHard()));
  }

  /** Starts the scribes together, because a blank or moved scribe waits for its peers. */
  async #startScribes(ids: readonly string[]): Promise<void> {
    const start = (id: string) => {
      const same = { 'scriptorium/a': `scriptorium/${id}`, '--advertise 10.0.0.1': `--advertise 10.0.0.${HOSTS[id]}` };
      return this.#serve(id, this.#guide.commands('scriptorium scribe', same));
    };
    await Promise.all(ids.map(start));
  }

  async #serve(id: string, [command]: readonly string[]): Promise<void> {
    this.#servers.set(id, await this.#guide.serve(HOSTS[id]!, command!));
  }

  async #status(): Promise<Status | undefined> {
    const command = `${this.#guide.commands('scriptorium status')[0]} --json`;
    const printed = await this.#guide.operate(command).catch(() => undefined);
    return printed === undefined ? undefined : (JSON.parse(printed) as Status);
  }
}

if (!NEEDS_NAMESPACES.skip) await isolate(import.meta.filename);

async function tryAll(hosts: Hosts): Promise<void> {
  const begin = (what: string): void => console.log(`  ${what}`);
  begin('the guide');
  await hosts.start();
  await hosts.check();

  begin('the host of scribe c is cut off');
  hosts.cutOff('c');
  await hosts.moreAnswers();
  hosts.heal('c');
  await hosts.untilAllAnswer();

  const leader = await hosts.leader();
  begin(`the host of the leader ${leader} is cut off`);
  hosts.cutOff(leader);
  await hosts.moreAnswers();
  assert.notEqual(await hosts.leader(), leader);
  hosts.heal(leader);
  await hosts.untilAllAnswer();

  begin('the host of scribe b gets another address');
  await hosts.move('b');
  await hosts.untilAllAnswer();
  hosts.cutOff('a');
  await hosts.moreAnswers(); // the quorum now needs b
  hosts.heal('a');
  await hosts.untilAllAnswer();

  begin('all scribes get other addresses');
  await hosts.move('a', 'b', 'c');
  await hosts.moreAnswers();
  await hosts.untilAllAnswer();

  await hosts.stopProgram();
  assert.match(await hosts.runSnippet(), /^a majority has fsynced entry \d+$/);
}

for (const naming of rotation.shareOf(NAMINGS))
  test(`the guide for several hosts works with ${naming}`, NEEDS_NAMESPACES, async () => {
    const scratch = scratchDirectory();
    const network = new Network(naming);
    const hosts = new Hosts(network, scratch.path);
    try {
      await tryAll(hosts);
    } catch (error) {
      console.log(hosts.output());
      throw error;
    } finally {
      await hosts.end();
      network.remove();
      scratch.remove();
    }
  });
