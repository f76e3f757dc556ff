/**
 * Tests what the commands do and say when members, quorums, zones and addresses change. The servers run in this process.
 * That no write is lost meanwhile is the subject of the transcripts and of both simulators.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type TestContext, test } from 'node:test';
import { KEY_VALUE_STORE } from '../../src/apps/kv/machine.ts';
import { FORMAT, type Rig } from '../../src/apps/testing/rig.ts';
import { silentLogger } from '../../src/base/log.ts';
import { EXIT } from '../../src/cli/command.ts';
import { splitAddress } from '../../src/net/address.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { ScribeNode } from '../../src/node/scribe/node.ts';
import type { ScribeNodeOptions } from '../../src/node/scribe/options.ts';
import type { WorkerNode } from '../../src/node/worker/node.ts';
import { formatNonVoter, writeClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import type { LaunchOptions } from '../../src/start-worker.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { assertRefused, snapshot } from '../e2e/refusals.ts';
import { INCREMENT } from '../e2e/writers.ts';
import { createRig } from '../harness/cluster.ts';
import { runHere, succeedHere } from './in-process.ts';
import { start } from './program.ts';

const LONG = { deadlineMillis: 120_000 };
/** All servers share one event loop with the commands. A new leader would forget which scribes the old one had fenced. */
const PATIENT = { electionTimeoutMillis: 3000 };

/** A cluster of the scribes s0, s1 and so on, and the commands of its operator. */
class Site {
  readonly rig: Rig;
  readonly clusterFile: string;
  /** The flags that name the cluster. */
  readonly where: readonly string[];
  /** The warnings and errors that the workers have logged. */
  readonly logged: string[] = [];

  private constructor(rig: Rig) {
    this.rig = rig;
    this.clusterFile = rig.pathOf('cluster.json');
    this.where = ['--cluster', this.clusterFile];
  }

  /** Starts the scribes, one for each entry of `scribes`, and the worker w1. */
  static async start(
    context: TestContext,
    scribes: readonly Partial<ScribeNodeOptions>[] = [{}, {}, {}],
  ): Promise<Site> {
    const site = new Site(await createRig(context, { scribes: scribes.length }));
    await site.rig.format();
    await writeClusterFile(site.clusterFile, site.rig.file);
    for (const [number, options] of scribes.entries()) await site.startScribe(number, options);
    await site.startWorker();
    await site.write();
    return site;
  }

  get worker(): WorkerNode {
    return this.rig.workers.get('w1')!;
  }

  startWorker(options: Partial<LaunchOptions> = {}): Promise<WorkerNode> {
    const note = (_: object, message: string): void => void this.logged.push(message);
    const logger = { ...silentLogger, warn: note, error: note };
    return this.rig.startWorker('w1', { machine: KEY_VALUE_STORE, logger, ...PATIENT, ...options });
  }

  startScribe(number: number, options: Partial<ScribeNodeOptions> = {}): Promise<ScribeNode> {
    return this.rig.startScribe(number, { ...PATIENT, ...options });
  }

  /** The port at which the scribe listens now. */
  portOf(number: number): number {
    return splitAddress(this.rig.scribes[number]!.address).port;
  }

  async write(): Promise<number> {
    return (await this.worker.propose(INCREMENT, LONG)).index;
  }

  async stop(...numbers: readonly number[]): Promise<void> {
    for (const number of numbers) await this.rig.scribes[number]!.stop();
  }

  /** Gives the scribe a blank disk. It must not be running. */
  async blankDisk(number: number): Promise<void> {
    const directory = this.rig.pathOf(`s${number}`);
    rmSync(directory, { recursive: true, force: true });
    await formatNonVoter(this.rig.file, `s${number}`, directory, FORMAT);
  }

  run(...args: readonly string[]) {
    return runHere(...args, ...this.where);
  }

  succeed(...args: readonly string[]): Promise<string> {
    return succeedHere(...args, ...this.where);
  }

  /** Runs `members ARGS`. Returns a line such as `s0 voter ok` for each member. */
  async members(...args: readonly string[]): Promise<string[]> {
    const { members, changing } = JSON.parse(await this.succeed('members', ...args, '--json'));
    assert.equal(changing, false);
    return members.map(({ scribeId, part, state }: Record<string, string>) => `${scribeId} ${part} ${state}`).sort();
  }

  /** Runs `members ARGS` in a process, and starts the scribe only when the command says that it waits for it. */
  async membersBeforeStart(number: number, ...args: readonly string[]): Promise<{ code: number; said: string }> {
    const command = start('members', ...args, ...this.where);
    const closed = once(command, 'close');
    let said = '';
    for await (const line of createInterface({ input: command.stderr! })) {
      said += `${line}\n`;
      if (line.includes('waiting up to 60 s')) await this.startScribe(number);
    }
    return { code: (await closed)[0], said };
  }

  /** Waits until the output of a command matches, and returns the output. */
  shows(command: string, pattern: RegExp): Promise<string> {
    return until(`${command} to show ${pattern}`, async () => {
      const { stdout } = await this.run(command);
      return pattern.test(stdout) ? stdout : undefined;
    });
  }

  /** Restarts scribes at other ports. The cluster file is not updated. */
  async move(numbers: readonly number[], ports?: readonly number[]): Promise<void> {
    await this.stop(...numbers);
    for (const [at, port] of (ports ?? (await freePorts(numbers.length))).entries())
      await this.startScribe(numbers[at]!, { port });
  }

  /** Where the scribes are now, as `id=host:port` with commas. */
  get places(): string {
    return this.rig.scribes.map(({ address }, number) => `s${number}=${address}`).join();
  }

  /** Waits until the leader's configuration has the current address of every scribe. */
  async untilLearned(): Promise<void> {
    const known = () => this.worker.status().configuration.scribes.map((it) => `${it.scribeId}=${it.address}`);
    await until(`the configuration to say ${this.places}`, () => known().sort().join() === this.places || undefined);
  }
}

const voters = (...numbers: readonly number[]): string[] => numbers.map((number) => `s${number} voter ok`);
const refusal = (reason: RegExp) => ({ exit: 1, code: 'CHANGE_REFUSED', reason });

test('scribes are replaced', async (context) => {
  const site = await Site.start(context);
  const { rig } = site;

  await context.test('P27 R26: a scribe whose disk is lost is replaced under its own name, repeatably', async () => {
    await site.stop(2);
    await site.blankDisk(2);
    await site.startScribe(2);
    assert.deepEqual(await site.members('list'), [...voters(0, 1), 's2 voter another-disk']);
    assert.deepEqual(await site.members('replace', '--id', 's2'), voters(0, 1, 2));
    assert.deepEqual(await site.members('replace', '--id', 's2'), voters(0, 1, 2));
    await site.stop(1); // it stays down until the next test
    await site.write(); // the quorum needs the new disk
  });

  await context.test('a scribe that comes back while `members replace` waits is not replaced', async () => {
    const { said } = await site.membersBeforeStart(1, 'replace', '--id', 's1');
    assert.match(said, /CHANGE_REFUSED: scribe s1 has come back .* nothing was replaced/);
  });

  const byAnother = ['replace', '--id', 's2', '--non-voter', await rig.addressOf('s3')];
  await context.test('`members replace` waits for a new scribe that starts late', async () => {
    await site.stop(2);
    await site.blankDisk(3);
    const { code, said } = await site.membersBeforeStart(3, ...byAnother);
    assert.equal(code, 0, said);
  });

  await context.test(
    'P27 R27: a replaced scribe that returns hears of it, and the command can be repeated',
    async () => {
      await site.startScribe(2);
      await until('s2 to hear that it is out', () => rig.scribes[2]!.status().state === 'removed' || undefined);
      assert.deepEqual(await site.members(...byAnother), voters(0, 1, 3));
      assert.deepEqual(await site.members('replace', '--id', 's2'), voters(0, 1, 3));
    },
  );

  await context.test('a new worker finds the members, although it first reaches only the replaced scribe', async () => {
    await site.worker.kill();
    await site.stop(0, 1, 3);
    await site.startWorker();
    for (const number of [0, 1, 3]) await site.startScribe(number);
    await site.write();
    assert.deepEqual(await site.members('list'), voters(0, 1, 3));
  });
});

test('R26: unsafe changes of the members are refused', async (context) => {
  const site = await Site.start(context, [{}, {}]);
  const { rig, where } = site;
  const { address } = rig.scribes[1]!;
  await site.members('remove', '--id', 's1');
  await site.stop(1);
  await context.test("`scribe --id` refuses another scribe's directory, and leaves it unchanged", async () => {
    const before = snapshot(rig.pathOf('s1'));
    const scribe = ['scribe', '--dir', rig.pathOf('s1'), '--id', 'x', '--peers', address, '--listen', address];
    await assertRefused(scribe, { exit: 3, code: 'WRONG_IDENTITY', reason: /belongs to scribe s1, not to scribe x/ });
    assert.deepEqual(snapshot(rig.pathOf('s1')), before);
  });
  await site.startScribe(1);
  const add = ['members', 'add', ...where, '--non-voter'];
  await context.test('`members add` refuses a disk that has voted before', () =>
    assertRefused([...add, address], { exit: 3, code: 'NOT_EMPTY', reason: /start it on a blank directory/ }),
  );
  await context.test("`members add` refuses a worker's address", () =>
    assertRefused([...add, site.worker.address], { exit: 2, code: 'BAD_OPTION', reason: /is a worker/ }),
  );
  await context.test('`members add` gives up on an address at which no server starts', async () => {
    const { stderr } = await runHere(...add, await rig.addressOf('nobody'), '--wait-seconds', '1');
    assert.match(stderr, /UNREACHABLE: .*check the address/);
  });
  await context.test('`members remove` refuses to remove the last scribe', () =>
    assertRefused(['members', 'remove', ...where, '--id', 's0'], refusal(/the last scribe/)),
  );
});

test('P27: quorums can be changed while the cluster serves', async (context) => {
  const site = await Site.start(context);
  const quorumFlags = (vote: number) => ['--commit-quorum', '1', '--vote-quorum', String(vote)];
  assert.match(await site.succeed('members', 'list'), /^quorums: 2 of 3 commit, 2 elect \(by majorities\)$/m);
  await context.test('quorums that need not overlap are refused', () =>
    assertRefused(
      ['members', 'quorums', ...site.where, ...quorumFlags(2)],
      refusal(/use a vote quorum of at least 3$/),
    ),
  );
  await context.test('overlapping quorums are accepted, also twice', async () => {
    for (const _ of [1, 2])
      assert.match(
        await site.succeed('members', 'quorums', ...quorumFlags(3)),
        /^quorums: 1 of 3 commit, 3 elect \(by choice\)$/m,
      );
  });
  await context.test('a change of the members must name new quorums if they were chosen', async () => {
    const remove = ['members', 'remove', '--id', 's2'];
    await assertRefused(
      [...remove, ...site.where],
      refusal(/were chosen for 3 scribes: specify the quorums for 2 scribes /),
    );
    assert.match(await site.succeed(...remove, ...quorumFlags(2)), /^quorums: 1 of 2 commit, 2 elect \(by choice\)$/m);
  });
  await context.test('`--majorities` restores majority quorums', async () => {
    const listed = JSON.parse(await site.succeed('members', 'quorums', '--majorities', '--json'));
    assert.deepEqual([listed.quorums, listed.changing], [{ commit: 2, vote: 2, chosen: false }, false]);
  });
  await site.write();
});

test('scribes in three zones, with a spare', async (context) => {
  const site = await Site.start(context, [{ zone: 'x' }, { zone: 'y' }, { zone: 'z' }]);
  await site.blankDisk(3);
  const { address: spare } = await site.startScribe(3, { zone: 'z' });
  await site.startWorker({ zone: 'x', spares: [spare] });
  await site.write();
  await context.test('`status` shows the zones and the spare', async () => {
    const status = await site.shows('status', new RegExp(`spare s3 at ${spare} in zone z: ready`));
    assert.match(status, /^scribe +zone +address.*\ns0 +x /m);
  });
  await context.test('`check` warns if all workers are in one zone', async () =>
    assert.match((await site.run('check')).stdout, /all workers are in zone x/),
  );
  await context.test('a replacement after which one zone has a quorum is refused', () =>
    assertRefused(
      ['members', 'replace', '--id', 's0', '--non-voter', spare, ...site.where],
      refusal(/without zone z \(s2, s3\), 1 of 3 scribes are left.*--allow-zone-risk/),
    ),
  );
  await context.test('`check` warns when the last spare has become a member', async () => {
    await site.members('replace', '--id', 's2', '--non-voter', spare);
    await site.shows('check', /no spare is ready/);
  });
  await context.test('a removal that puts a zone at risk needs `--allow-zone-risk`', async () => {
    const remove = ['members', 'remove', '--id', 's1'];
    await assertRefused([...remove, ...site.where], refusal(/1 of 2 scribes are left/));
    await site.succeed(...remove, '--allow-zone-risk');
  });
});

// A scribe's disk identifies it, so the configuration learns new addresses without a command (N18, R26, R28).

test('scribes that have moved', async (context) => {
  const site = await Site.start(context);
  const { rig } = site;

  await context.test('N18: are found without a command when one moves, two move, or two swap addresses', async () => {
    for (const move of [
      () => site.move([2]),
      () => site.move([0, 1]),
      () => site.move([0, 1], [site.portOf(1), site.portOf(0)]),
    ]) {
      await move();
      await site.untilLearned();
      await site.write();
    }
  });

  await context.test('N18: rejoin the cluster when all of them move at once', async () => {
    const knowsWorkers = (number: number): boolean => existsSync(join(rig.pathOf(`s${number}`), 'workers'));
    await until('the scribes to know the workers', () => [0, 1, 2].every(knowsWorkers) || undefined);
    await site.move([0, 1, 2]);
    assert.equal((await site.run('status')).code, EXIT.environment);
    await site.write();
    await site.untilLearned();
  });

  await context.test('N18: are found by a new worker that has their new addresses', async () => {
    await site.worker.kill();
    await site.move([0, 1, 2]);
    await site.startWorker({ scribes: rig.scribes.map(({ address }) => address) });
    await site.write();
    await site.untilLearned();
  });

  await context.test('N18 R26: a copy of a directory is reported, and does not displace the original', async () => {
    await site.stop(2);
    cpSync(rig.pathOf('s2'), rig.pathOf('copy'), { recursive: true });
    await site.startScribe(2, { port: await rig.portOf('new place') });
    await site.untilLearned();
    const place = { directory: rig.pathOf('copy'), host: '127.0.0.1', port: await rig.portOf('copy') };
    const copy = await ScribeNode.start({ ...place, allowBuffered: true });
    context.after(() => copy.stop());
    await until('a warning', () => site.logged.find((line) => line.includes('copies of one directory')));
    await site.write();
    await site.untilLearned();
  });
});

test('S40: scribes on old copies of their disks', async (context) => {
  const site = await Site.start(context);
  const { rig } = site;
  const directoryOf = (number: number): string => rig.pathOf(`s${number}`);
  const keepCopy = (number: number): void =>
    cpSync(directoryOf(number), `${directoryOf(number)}.old`, { recursive: true });
  function goBack(number: number): void {
    rmSync(directoryOf(number), { recursive: true });
    renameSync(`${directoryOf(number)}.old`, directoryOf(number));
  }
  const s2AsLeaderSeesIt = () => site.worker.status().scribes.find(({ scribeId }) => scribeId === 's2');

  await context.test('`status` and `check` name one such scribe, until it is replaced', async () => {
    await site.stop(2);
    keepCopy(2);
    await site.startScribe(2);
    const index = await site.write();
    await until('s2 to acknowledge', () => (s2AsLeaderSeesIt()?.durableIndex ?? 0) >= index || undefined);
    assert.doesNotMatch((await site.run('status')).stdout, /fenced/);
    await site.stop(2);
    goBack(2);
    await site.startScribe(2);
    const status = await site.shows('status', /^s2 +\S+ +fenced/m);
    assert.match(status, /^bad: fenced-scribe: scribe s2: its disk has lost entries.*members replace/m);
    const check = await site.run('check');
    assert.match(check.stdout, /scribe s2.*its disk has lost entries/);
    assert.equal(check.code, EXIT.foundWrong);

    await site.stop(2);
    await site.blankDisk(2);
    await site.startScribe(2);
    await site.members('replace', '--id', 's2');
    assert.doesNotMatch((await site.run('status')).stdout, /fenced/);
  });

  await context.test('R31: a majority of them halts the cluster, and a recovery chooses the third scribe', async () => {
    await site.stop(0, 1);
    for (const number of [0, 1]) {
      keepCopy(number);
      await site.startScribe(number);
    }
    let lastIndex = 0;
    for (let count = 0; count < 20; count++) lastIndex = await site.write();
    await until(
      's2 to know that all is committed',
      () => rig.scribes[2]!.status().commitIndex >= lastIndex || undefined,
    );
    await rig.stopAll();
    for (const number of [0, 1]) {
      goBack(number);
      await site.startScribe(number);
    }
    await (await site.startWorker()).ready(LONG);
    await site.startScribe(2);
    const missing = await until('the leader to be told', () => site.worker.status().missing ?? undefined);
    assert.equal(missing.knownBy, 's2');
    await assert.rejects(site.worker.propose(INCREMENT), { outcome: 'not-executed', message: /s2 knows that entry/ });

    await rig.stopAll();
    const disks = [0, 1, 2].flatMap((number) => ['--from', directoryOf(number)]);
    assert.equal(JSON.parse(await succeedHere('unsafe-recover', '--json', ...disks)).chosen.identity.scribeId, 's2');
  });
});
