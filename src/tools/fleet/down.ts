/**
 * Implements `fleet down`, which removes a fleet's servers and files from all hosts.
 *
 * The command must never touch anything that does not belong to the fleet. So it removes a folder only if the folder
 * has the fleet's marker file or is empty. It kills a process only if the process's environment variable PROCESS_MARK
 * holds the fleet's id.
 */
import { rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { ask } from './agent.ts';
import type { Fleet } from './fleet.ts';
import { fleetFileIn } from './fleet-file.ts';
import { workersOf } from './health.ts';
import { FOR_REMOVAL, type Host, onEach, PROCESS_MARK, type Progress, withOutcome } from './host.ts';
import { folderState, markerOf } from './probe.ts';
import { sh } from './shell.ts';
import { unitNameOf, unitPathOf } from './supervision.ts';

/**
 * Returns shell code that runs the scripts in the host's `undo` folder, which reverse faults that `stress` injected.
 * If a script fails, the removal stops. Going on would delete the script, which is the only record of its fault.
 */
const undoFaults = (host: Host): string => sh`for script in ${host.path('undo')}/*; do
    [ ! -f "$script" ] || sh "$script" ${FOR_REMOVAL} </dev/null || [ ! -f "$script" ] ||
      { echo "$script failed: undo that fault by hand, then delete the script" >&2; exit 1; }
  done`;

const removeUnits = (fleet: Fleet, host: Host): readonly string[] =>
  fleet.serversOn(host).map((server) => {
    const name = unitNameOf(fleet, server);
    const path = unitPathOf(fleet, server);
    return sh`if [ -f ${path} ]; then
      systemctl disable --quiet --now ${name}; rm ${path}; systemctl daemon-reload
      systemctl reset-failed ${name} 2>/dev/null || true
    fi`;
  });

/**
 * Returns shell code that kills all processes of the fleet. Their data is about to be deleted, so SIGKILL does no harm.
 *
 * The script searches the environment of every process for `NAME=id`, where NAME is PROCESS_MARK and id is the fleet's
 * id. `sudo` copies the script's text into the environment, so the script could find and kill itself. To prevent that,
 * keep NAME and id in separate `${}` placeholders. The script's text then has `'NAME'='id'`, which does not match.
 */
const endProcesses = ({ file }: Fleet): string => sh`unset ${PROCESS_MARK}; tenths=0
  while marked=$(grep -ls ${PROCESS_MARK}=${file.fleetId} /proc/[0-9]*/environ | cut -d / -f 3); [ -n "$marked" ]; do
    kill -KILL $marked 2>/dev/null || true
    tenths=$((tenths + 1)); [ $tenths != 300 ] || { echo processes $marked did not exit after SIGKILL >&2; exit 1; }
    sleep 0.1
  done`;

/**
 * Returns shell code that removes the fleet's folder. The marker file is deleted last, so that an interrupted removal
 * can be repeated.
 */
const removeFolder = (fleet: Fleet, host: Host): string => sh`if [ -d ${host.root} ]; then
    find ${host.root} -mindepth 1 -maxdepth 1 ! -name FLEET -exec rm -rf {} +
    rm -f ${markerOf(fleet, host).path}; rmdir ${host.root}
  fi`;

/**
 * Returns shell code that fails if a server has ever run on the host. Every server leaves a `.process` link behind.
 *
 * A fleet whose phase in `fleet.json` is `preparing` should have no data yet, so it can be removed without --yes. This
 * check guards against an outdated phase: `fleet.json` may be an old copy, or another `fleet up` may have started the
 * servers in the meantime.
 */
const refuseIfUsed = (host: Host): string => sh`for record in ${host.path('run')}/*.process; do
    [ ! -L "$record" ] || { echo 'servers have run on this host, so "fleet down" needs --yes' >&2; exit 1; }
  done`;

/** Removes the fleet's processes, systemd units and folder from one host. Returns false if it had no folder there. */
export async function clearHost(fleet: Fleet, host: Host): Promise<boolean> {
  const trySudo = '[ "$(id -u)" = 0 ] || sudo -n echo has sudo 2>/dev/null || true';
  const asRoot = (await host.must('reach the host', trySudo)).includes('has sudo');
  const refusal = sh`{ echo ${`${host.root} lacks the marker of this host, so it was not removed`} >&2; exit 1; }`;
  const steps = [
    `folder=$(${folderState(fleet, host)}); echo "folder $folder"`,
    `[ "$folder" != foreign ] || ${refusal}`,
    ...(fleet.file.phase === 'preparing' ? [refuseIfUsed(host)] : []),
    undoFaults(host),
    ...removeUnits(fleet, host),
    endProcesses(fleet),
    removeFolder(fleet, host),
  ];
  return (await host.must('remove the fleet', steps.join('\n'), { asRoot })).includes('folder ours');
}

/** Removes the fleet from all hosts, and then its files on this machine. Other files in `fleet.home` are kept. */
export async function removeFleet(fleet: Fleet, progress: Progress): Promise<void> {
  await onEach(fleet.hosts, async (host) => {
    progress(host, (await clearHost(fleet, host)) ? `removed ${host.root}` : `has no ${host.root}`);
  });
  const certificates = ['ca', 'tls', ...fleet.servers.map(({ id }) => join(id, 'tls'))];
  for (const name of ['cluster.json', ...certificates, ...fleet.workerFiles])
    await rm(join(fleet.home, name), { recursive: true, force: true });
  await rm(fleetFileIn(fleet.home));
  for (const folder of [...fleet.servers.map(({ id }) => join(fleet.home, id)), join(fleet.home, 'files'), fleet.home])
    await rmdir(folder).catch(() => {});
}

/** Returns why removing the cluster could destroy user data, or null if it holds none. */
async function dataAtStake(fleet: Fleet): Promise<string | null> {
  let failure = '';
  for (const host of fleet.hosts)
    try {
      const contents = await ask(host, 'contents', { workers: workersOf(fleet) });
      return contents === null ? null : `the cluster holds ${contents}`;
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      failure = `${host.name}: ${error.message}`;
    }
  return `cannot determine whether the cluster holds data (${failure})`;
}

/** Removes the fleet. Unless `destroysData` is true, rejects with NOT_EMPTY if the cluster may hold user data. */
export async function fleetDown(fleet: Fleet, destroysData: boolean, progress: Progress): Promise<void> {
  const mayHaveData = ['forming', 'formed'].includes(fleet.file.phase);
  const atStake = destroysData || !mayHaveData ? null : await dataAtStake(fleet);
  if (atStake !== null)
    throw new ScriptoriumError(
      'NOT_EMPTY',
      `${atStake}. Nothing was removed; run \`snapshot export\` to make a backup, and add --yes to destroy the data`,
    );
  if (destroysData || mayHaveData) await fleet.save('removing');
  await removeFleet(fleet, progress).catch((error: unknown) => {
    const remedy = `run \`fleet down\` again, or delete ${fleet.home} if that host is permanently gone`;
    throw withOutcome(error, `The other hosts are clean; ${remedy}`);
  });
}
