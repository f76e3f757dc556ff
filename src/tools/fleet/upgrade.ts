/**
 * Implements `fleet upgrade`, a rolling restart of a fleet's servers with a new release. A release is a copy of the
 * package and the settings, taken from the operator's machine. A running server is stopped only while the cluster is
 * healthy.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { type Fleet, filesOf, type Server } from './fleet.ts';
import { assertRunning, type ServerState, statesOn, untilHealthy, whyNotHealthy } from './health.ts';
import { type Host, lastLines, onEach, type Progress, withOutcome } from './host.ts';
import { bringRelease, syncFolder, useRelease } from './install.ts';
import { probe } from './probe.ts';
import { releasesFor } from './release.ts';
import { putFile, putLink, sh } from './shell.ts';
import { scriptOf } from './supervision.ts';

/**
 * Stops a server, points its release symlink to `release`, and starts it. These steps form one script, which continues
 * on the host if the ssh connection breaks. So a broken connection cannot leave the server stopped, or leave it running
 * a release that differs from its symlink.
 */
async function restartWith(fleet: Fleet, server: Server, release: string): Promise<void> {
  const { start, stop } = fleet.commands(server);
  const files = filesOf(server);
  // The script is rewritten too, because one from an earlier release may have flags that the new release refuses.
  const changes = [putFile(files.script, scriptOf(fleet, server)), putLink(files.release, `../releases/${release}`)];
  const steps = [stop, ...changes, start, syncFolder(server.host)];
  await onEach([server.host], (host) => host.must(`restart ${server.role} ${server.id}`, steps.join('\n')));
}

/** Returns true if the server is known not to be running. Returns false if its host does not answer. */
async function hasEnded(fleet: Fleet, server: Server): Promise<boolean> {
  const states = await statesOn(fleet, server.host).catch(() => []);
  return states.some((it) => it.server.id === server.id && it.pid === null);
}

/** Restarts one server with `release`. If the server then exits, restarts it with its previous release. */
async function upgradeOne(fleet: Fleet, before: ServerState, release: string, progress: Progress): Promise<void> {
  const { server } = before;
  const title = `${server.role} ${server.id}`;
  progress(server.host, `restarting ${title} with ${release}`);
  try {
    await restartWith(fleet, server, release);
    await untilHealthy(fleet, server.host, progress);
  } catch (error) {
    // Do not roll back a server that is running. The fault may be another server's, and then a second restart could
    // cost the quorum.
    if (!(await hasEnded(fleet, server)))
      throw withOutcome(error, `The upgrade has stopped at ${title}; run \`fleet upgrade\` again to continue`);
    await restartWith(fleet, server, before.release);
    await untilHealthy(fleet, server.host, progress).catch(() => {}); // report the original error instead
    throw withOutcome(error, `The upgrade has stopped, and ${title} was reverted to release ${before.release}`);
  }
}

/**
 * Starts the stopped servers with the new release, which may fix the problem that stopped them. No running server is
 * stopped, so the cluster need not be healthy beforehand.
 */
async function revive(
  fleet: Fleet,
  ended: readonly ServerState[],
  wanted: ReadonlyMap<Host, string>,
  progress: Progress,
): Promise<void> {
  try {
    for (const { server } of ended) {
      progress(server.host, `starting the stopped ${server.role} ${server.id} with ${wanted.get(server.host)}`);
      await restartWith(fleet, server, wanted.get(server.host)!);
    }
    await untilHealthy(fleet, fleet.hosts[0]!, progress);
  } catch (error) {
    for (const { server, release } of ended)
      if (await hasEnded(fleet, server)) await restartWith(fleet, server, release);
    throw withOutcome(error, 'No running server was restarted; servers that failed to start keep their old release');
  }
}

/**
 * Returns shell code that switches a host's `scriptorium` command to `release`. The code also deletes all other
 * releases, and the Node binaries that `release` does not use.
 */
const keepOnly = (host: Host, release: string): string =>
  [
    putLink(host.path('package'), `releases/${release}`),
    sh`for path in ${host.path('releases')}/* ${host.root}/node-*; do
      case $path in ${host.path('releases', release)} | "$(readlink ${host.path('package', 'node')})") ;; *) rm -rf "$path" ;; esac
    done`,
  ].join('\n');

/** Upgrades the outdated servers one at a time, the scribes first. Returns the number of restarted servers. */
export async function fleetUpgrade(fleet: Fleet, progress: Progress): Promise<number> {
  const releaseFor = releasesFor(fleet.home);
  const wanted = new Map<Host, string>();
  let outdated: readonly ServerState[];
  try {
    const states = await onEach(fleet.hosts, async (host) => {
      const facts = await probe(fleet, host);
      const release = releaseFor(facts.system);
      await bringRelease(host, facts, release, progress);
      wanted.set(host, release.name);
      return (await statesOn(fleet, host)).filter((state) => state.release !== release.name);
    });
    outdated = states.flat().toSorted((left, right) => left.server.role.localeCompare(right.server.role));
    const allRun = outdated.every(({ pid }) => pid !== null);
    if (allRun) await assertRunning(fleet);
    const why = outdated.length > 0 && allRun ? await whyNotHealthy(fleet, fleet.hosts[0]!) : null;
    if (why !== null) throw new ScriptoriumError('CHANGE_REFUSED', `the cluster is not healthy: ${lastLines(why)}`);
  } catch (error) {
    throw withOutcome(error, 'No server was restarted');
  }
  const ended = outdated.filter(({ pid }) => pid === null);
  if (ended.length > 0) await revive(fleet, ended, wanted, progress);
  for (const state of outdated)
    if (state.pid !== null) await upgradeOne(fleet, state, wanted.get(state.server.host)!, progress);
  // Delete old releases only if this upgrade has restarted every server. Otherwise a server may still run from an old
  // release, because `tune --apply` of version 0.3.0 switched the symlinks of running servers.
  const finish = outdated.length === fleet.servers.length ? keepOnly : useRelease.bind(null, fleet);
  await onEach(fleet.hosts, (host) => host.must('finish the upgrade', finish(host, wanted.get(host)!)));
  return outdated.length;
}
