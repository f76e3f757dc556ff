/**
 * Installs a fleet's files on one host: its folder, a release (a copy of this package with the servers' settings), the
 * certificates, and the scripts that control the servers. Each step can safely be interrupted and repeated.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { MISSING_SDK, S3_SDK } from '../../ops/archive/store/s3-sdk.ts';
import { type Fleet, filesOf } from './fleet.ts';
import { type Host, outputOf, PROGRAM, type Progress } from './host.ts';
import { type HostFacts, markerOf } from './probe.ts';
import { compressedNode, hasS3, type Release } from './release.ts';
import { putFile, putLink, sh } from './shell.ts';
import { scriptOf, unitNameOf, unitOf, unitPathOf } from './supervision.ts';

const LOAD_ADDON = `import("./dist/src/base/addon/addon.js").then((it) => it.addon()).catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
})`;

/** Returns a shell command that syncs the fleet's folder to disk, so that the installation survives a power cut. */
export const syncFolder = ({ root }: Host): string => sh`sync -f ${root} 2>/dev/null || sync`;

/** Creates the fleet's folder on the host, with the marker file that allows `fleet down` to remove it. */
export async function makeFolder(fleet: Fleet, host: Host): Promise<void> {
  const { root } = host;
  const { path, text } = markerOf(fleet, host);
  await host.must(
    `make ${root}`,
    sh`if [ -w ${fleet.file.directory} ]; then mkdir -p ${root}
      else sudo -n install -d -m 700 -o "$(id -u)" -g "$(id -g)" ${root}; fi`,
  );
  // Write the marker in a second script. `host.must` begins each script by checking that no other user can modify the
  // folder, and we need that check again here: another user may have created the folder just before our `mkdir`.
  await host.must(`mark ${root}`, sh`echo ${text} > ${path}`);
}

const isThere = async (host: Host, path: string): Promise<boolean> =>
  (await host.must(`look for ${path}`, sh`[ ! -e ${path} ] || echo is there`)).includes('is there');

/**
 * Returns the path of Node on the host. If the host has no suitable Node, uploads the binary that runs this process.
 */
async function provideNode(host: Host, { node }: HostFacts, progress: Progress): Promise<string> {
  if (node !== null) return node.path;
  const path = host.path(`node-${process.versions.node}`);
  if (await isThere(host, path)) return path;
  const input = await compressedNode();
  progress(host, `uploading Node ${process.versions.node} (${formatBytes(input.length)})`);
  const script = sh`new=${path}.$$.new; gzip -dc > "$new"; chmod 700 "$new"; mv -f "$new" ${path}`;
  await host.must('store Node', script, { input, timeoutMillis: null });
  return path;
}

/**
 * Uploads a release unless the host already has it. Then checks that its native addon loads and that its settings are
 * valid. The servers do not use the release until `useRelease` has pointed their symbolic links to it.
 */
export async function bringRelease(host: Host, facts: HostFacts, release: Release, progress: Progress): Promise<void> {
  if (!hasS3() && (await isThere(host, host.path('package', 'node_modules', S3_SDK))))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `the host's current release supports S3 buckets, but the new release would not: ${MISSING_SDK}`,
    );
  const path = host.path('releases', release.name);
  if (!(await isThere(host, path))) {
    const node = await provideNode(host, facts, progress);
    const input = await release.compressed();
    progress(host, `uploading scriptorium ${release.name} (${formatBytes(input.length)})`);
    const script = sh`new=${path}.$$.new; mkdir -p "$new"; tar -xzof - -C "$new"; ln -s ${node} "$new/node"`;
    const publish = sh`mv "$new" ${path}`;
    await host.must('store the package', [script, syncFolder(host), publish].join('\n'), {
      input,
      timeoutMillis: null,
    });
  }
  const node = `${path}/node`;
  const what = `run this package with ${facts.node === null ? 'the uploaded Node (install Node on the host)' : "the host's Node"}`;
  outputOf(what, await host.run(sh`cd ${path} && ${node} -e ${LOAD_ADDON}`), 'NOT_BUILT');
  const checkSettings = sh`cd ${path} && for role in scribe worker; do
    ${node} ${PROGRAM} $role --print-config --config settings.toml || exit
  done`;
  outputOf('use the settings', await host.run(checkSettings), 'BAD_OPTION');
}

/**
 * Returns shell code that switches a host to the release `name`. The host's `scriptorium` command switches immediately,
 * and each server switches at its next start.
 */
export const useRelease = (fleet: Fleet, host: Host, name: string): string =>
  [
    sh`mkdir -p ${['run', 'logs', 'undo'].map((folder) => host.path(folder))}`,
    putLink(host.path('package'), `releases/${name}`),
    ...fleet.serversOn(host).map((server) => putLink(filesOf(server).release, `../releases/${name}`)),
  ].join('\n');

/**
 * Uploads the cluster file, the certificates and the workers' files, and writes the servers' control scripts. Files
 * that already have the right content are not rewritten.
 */
export async function putFiles(fleet: Fleet, host: Host): Promise<void> {
  const servers = fleet.serversOn(host);
  const copied = [...(existsSync(fleet.clusterFile) ? ['cluster.json'] : []), ...fleet.workerFiles];
  for (const folder of ['tls', ...servers.map(({ id }) => `${id}/tls`)])
    copied.push(...(await readdir(join(fleet.home, folder))).map((name) => `${folder}/${name}`));
  const launcher = host.path('scriptorium');
  const program = sh`exec ${host.path('package', 'node')} ${host.path('package', PROGRAM)} "$@"`;
  const steps = [
    ...servers.map((server) => putFile(filesOf(server).script, scriptOf(fleet, server))),
    putFile(launcher, `#!/bin/sh\n${program}\n`),
    sh`[ -x ${launcher} ] || chmod 700 ${launcher}`,
  ];
  for (const path of copied) steps.push(putFile(host.path(path), await readFile(join(fleet.home, path), 'utf8')));
  await host.must('store the certificates', [...steps, syncFolder(host)].join('\n'));
}

export async function installUnits(fleet: Fleet, host: Host): Promise<void> {
  if (!host.entry.usesSystemd) return;
  const servers = fleet.serversOn(host);
  const steps = [
    'umask 022',
    ...servers.map((server) => putFile(unitPathOf(fleet, server), unitOf(server))),
    sh`systemctl enable --quiet ${servers.map((server) => unitNameOf(fleet, server))}`, // `enable` also reloads units
  ];
  await host.must('install the systemd units', steps.join('\n'), { asRoot: true });
}
