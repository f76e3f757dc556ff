/**
 * Runs the power test on a disk that loses what it has not really synced. The tested host is a mount namespace with a
 * boot id of its own. A script takes the place of `ssh`, and enters that namespace.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { LazyDisk, noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { PROGRAM } from '../../../src/tools/cluster/server-process.ts';
import { directoryOf, type PowerRun } from '../../../src/tools/drive/power-format.ts';
import { ownBootId, runPowerJob } from '../../../src/tools/drive/power-job.ts';
import { judge, newPowerRun, PowerTest } from '../../../src/tools/drive/power-test.ts';
import { temporaryDirectory, writeTree } from '../../harness/temporary.ts';
import { fieldsOf, golden } from './golden.ts';

const host = writeTree({
  boot: randomUUID(),
  // Like ssh, the script exits with 255 if the host has restarted during the session.
  ssh: `#!/bin/sh
    case " $* " in *" -G "*) exit 0;; esac
    for command; do :; done
    cd "$(dirname "$0")"; boot=$(cat boot)
    unshare --mount sh -c "mount --bind boot /proc/sys/kernel/random/boot_id && $command"; code=$?
    [ "$boot" = "$(cat boot)" ] && exit $code || exit 255`,
  scriptorium: `#!/bin/sh\necho $$ > pid; echo Welcome; exec '${process.execPath}' '${PROGRAM}' "$@"`,
});
for (const name of ['ssh', 'scriptorium']) chmodSync(join(host, name), 0o755);
process.env.PATH = `${host}:${process.env.PATH}`;

const NEVER = new AbortController().signal;
const signalWriter = (signal: string) => process.kill(Number(readFileSync(join(host, 'pid'), 'utf8')), signal);
const restart = (): void => writeFileSync(join(host, 'boot'), randomUUID());

async function verdictOf(run: PowerRun): Promise<string> {
  const power = new PowerTest(run);
  await power.verify(NEVER, assert.fail);
  const { verdict, reason } = judge(run);
  if (verdict === 'lost') await power.cleanUp();
  return `${verdict}: ${reason}`;
}

test('the power test', { skip: noLazyDisk() ?? false }, async (t) => {
  const mountPoint = temporaryDirectory();
  const disk = await LazyDisk.mount(mountPoint, temporaryDirectory());
  t.after(() => disk.unmount());

  /** Records a run in the directory `name`, and calls the next of `actions` after every 100 acknowledgements. */
  async function record(name: string, ...actions: ((name: string) => void)[]): Promise<PowerRun> {
    const load = { seed: 7, parent: join(mountPoint, name), blockSize: 512, rate: 500, seconds: 600 };
    mkdirSync(load.parent);
    const run = newPowerRun({ host: 'vm1', configuration: null, program: 'scriptorium' }, load);
    let next = 100;
    await new PowerTest(run).record(NEVER, () => {
      if (run.acknowledged < next) return;
      next = run.acknowledged + 100;
      actions.shift()?.(name);
    });
    disk.setCondition(name, 'good');
    return run;
  }
  function cutPower(name: string): void {
    restart();
    signalWriter('SIGKILL');
    disk.cutPower(name, 0);
  }

  await t.test('says "kept" of an honest disk, but only when it looks into the right directory', async () => {
    const run = await record('honest', cutPower);
    const misled = { ...run, load: { ...run.load, parent: mountPoint } };
    assert.match(await verdictOf(misled), /^unknown: .* does not exist on vm1/);
    const results = writeTree({ 'report.json': JSON.stringify(misled) });
    const { code, stdout, stderr } = await scriptorium('stress', 'power-check', results, '--dir', run.load.parent);
    assert.match(stdout, /Power test +Kept: /, stdout + stderr);
    assert.equal(code, 0);
    const report = JSON.parse(readFileSync(join(results, 'report.json'), 'utf8'));
    assert.equal(report.found.records.intact, run.acknowledged);
    assert.deepEqual(fieldsOf(report), fieldsOf(golden('power-cut')));
    assert.equal(existsSync(directoryOf(run.load)), false);
  });

  await t.test('says "lost" of a disk that lies about its flushes, and keeps the files', async () => {
    disk.setCondition('lying', 'lying');
    const run = await record('lying', cutPower);
    assert.match(await verdictOf(run), /^lost: /);
    assert.ok(existsSync(directoryOf(run.load)));
  });

  await t.test('says "lost" if the journal is sound, but lacks one acknowledged record', async () => {
    const run = await record('short', cutPower);
    assert.match(await verdictOf(run), /^kept: /);
    run.acknowledged = run.found!.records!.lastIndex! + 1;
    assert.match(await verdictOf(run), /^lost: the acknowledged records (\S+) to \1 are missing/);
  });

  await t.test('does not take an orderly shutdown for a power cut, although the connection breaks', async () => {
    const run = await record('orderly', restart, () => signalWriter('SIGTERM'));
    assert.equal(run.ending, 'disconnected');
    assert.match(await verdictOf(run), /^unknown: the writer stopped before the restart/);
  });

  await t.test('exits with 1 if nobody cuts the power', async () => {
    const flags = `--ssh vm1 --dir ${temporaryDirectory()} --out-dir ${temporaryDirectory()} --seconds 1 --rate 50`;
    const { code, stdout, stderr } = await scriptorium('stress', 'power-cut', ...flags.split(' '));
    assert.match(stdout, /Power test +Unknown: (vm1 did not restart|no write was acknowledged)/, stdout + stderr);
    assert.equal(code, 1);
  });
});

test('a host refuses to record its own power test', async () => {
  const job = { ...golden('power-job').job, bootId: ownBootId() };
  await assert.rejects(
    runPowerJob(job, () => {}, NEVER),
    { code: 'BAD_OPTION', message: /another machine/ },
  );
});
