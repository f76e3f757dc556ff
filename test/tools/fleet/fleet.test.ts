/** Tests the scripts, archives and units that `fleet` sends, with the real `sh`, `tar` and `systemd-analyze`. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { removeFleet } from '../../../src/tools/fleet/down.ts';
import { Fleet } from '../../../src/tools/fleet/fleet.ts';
import { folderState, markerOf } from '../../../src/tools/fleet/probe.ts';
import { ownSystem, releasesFor, tarOf } from '../../../src/tools/fleet/release.ts';
import { putFile, sh } from '../../../src/tools/fleet/shell.ts';
import { Ssh } from '../../../src/tools/fleet/ssh.ts';
import { unitNameOf, unitOf } from '../../../src/tools/fleet/supervision.ts';
import { missing } from '../../harness/missing.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const AWFUL = `it's "a" $(b) \`c\` %i \\n; * é`;
const scratch = temporaryDirectory();

const fleet = new Fleet(scratch, {
  schema: 1,
  fleetId: '0123456789ab',
  phase: 'formed',
  directory: join(scratch, AWFUL),
  port: 7101,
  sshConfiguration: null,
  hosts: ['vm1', 'vm2'].map((name) => ({ name, address: name, listen: name, user: 'root', usesSystemd: true })),
});

const printedBy = async (script: string): Promise<string> => (await runCommand('sh', '-ec', script)).stdout;

test('sh quotes any text as one word', async () => {
  assert.equal(await printedBy(sh`printf '[%s]' ${AWFUL} ${['', '-n', 'a\nb']}`), `[${AWFUL}][][-n][a\nb]`);
});

test('putFile writes any text to any path unchanged', async () => {
  const path = join(scratch, 'put', AWFUL);
  await printedBy(putFile(path, `${AWFUL}\n`));
  assert.equal(readFileSync(path, 'utf8'), `${AWFUL}\n`);
});

test("a folder counts as the fleet's only if it has this host's marker", async () => {
  const host = fleet.hosts[0]!;
  const other = fleet.hosts[1]!;
  const state = async (): Promise<string> => (await printedBy(folderState(fleet, host))).trim();
  assert.equal(await state(), 'none');
  mkdirSync(host.root, { recursive: true });
  assert.equal(await state(), 'none');
  writeFileSync(host.path('file'), '');
  assert.equal(await state(), 'foreign');
  writeFileSync(markerOf(fleet, host).path, markerOf(fleet, other).text);
  assert.equal(await state(), 'foreign');
  writeFileSync(markerOf(fleet, host).path, markerOf(fleet, host).text);
  assert.equal(await state(), 'ours');
});

test("nothing is run on a host where another user could replace the fleet's folder", async (context) => {
  context.mock.method(Ssh.prototype, 'run', (script: string) => runCommand('sh', '-c', script));
  const runAfter = async (change: string): Promise<string> => {
    const top = join(temporaryDirectory(), AWFUL);
    const host = new Fleet(scratch, { ...fleet.file, directory: join(top, 'mnt', 'disk') }).hosts[0]!;
    await printedBy(`${sh`umask 022; mkdir -p ${host.root}; cd ${top}`}; ${change}`);
    return await host.must('greet', 'printf hello');
  };
  const linked = 'mkdir far; mv mnt/disk far; ln -s ../far/disk mnt';
  for (const change of ['true', 'rm -r mnt', 'chmod 1777 mnt mnt/disk', linked])
    assert.equal(await runAfter(change), 'hello', change);
  const owners = ['chown 12345 mnt', 'chown 12345 mnt/disk/*', `${linked}; chown -h 12345 mnt/disk`];
  for (const change of [
    'chmod o+w mnt/disk',
    'chmod g+w mnt/disk',
    'chmod o+w mnt',
    'chmod 1777 mnt/disk/*',
    `${linked}; chmod o+w far`,
    `${linked}; mkdir -m 777 via; mv mnt/disk via; ln -s "$PWD/via/disk" mnt`,
    'rm -r mnt; ln -s mnt mnt',
    ...(process.getuid?.() === 0 ? owners : []),
  ])
    await assert.rejects(runAfter(change), { code: 'FORBIDDEN', message: /could replace/ }, change);
});

test("removing a fleet leaves the user's own files", async () => {
  const home = temporaryDirectory();
  mkdirSync(join(home, 'files'));
  for (const path of ['fleet.json', 'files/tokens.json', 'files/notes']) writeFileSync(join(home, path), '');
  const workerFlags = { '--http-tokens': 'files/tokens.json' };
  await removeFleet(new Fleet(home, { ...fleet.file, hosts: [], workerFlags }), () => {});
  assert.deepEqual(readdirSync(home, { recursive: true }), ['files', 'files/notes']);
});

test('tar reads the archive, also with long paths and with files that fill their last block', async () => {
  const files = [0, 1, 512, 513].map((bytes, at) => ({
    path: `${'node_modules/'.repeat(4 * at)}file`,
    content: Buffer.alloc(bytes, 'x'),
  }));
  const archive = join(scratch, 'release.tar');
  writeFileSync(archive, tarOf(files));
  assert.deepEqual(await runCommand('tar', '-xf', archive, '-C', scratch), { code: 0, stdout: '', stderr: '' });
  for (const { path, content } of files) assert.deepEqual(readFileSync(join(scratch, path)), content);
});

test('a release includes the S3 client, although the package does not depend on it', async () => {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, 'release.tgz'), await releasesFor(folder)(ownSystem()).compressed());
  const program = `import('./dist/src/ops/archive/store/s3-sdk.js').then((it) => it.checkSdkFor('s3://bucket'))`;
  const script = sh`cd ${folder}; tar -xzf release.tgz; ${process.execPath} -e ${program}`;
  assert.deepEqual(await runCommand('sh', '-ec', script), { code: 0, stdout: '', stderr: '' });
});

test('systemd accepts the units', { skip: missing('systemd-analyze') }, async () => {
  const paths = fleet.serversOn(fleet.hosts[0]!).map((server) => {
    const path = join(scratch, unitNameOf(fleet, server));
    writeFileSync(path, unitOf(server));
    return path;
  });
  assert.deepEqual(await runCommand('systemd-analyze', 'verify', ...paths), { code: 0, stdout: '', stderr: '' });
});
