/**
 * Stores the setting that `tune --apply` has chosen in the `settings.toml` of a fleet (a cluster that `fleet up` has
 * installed), and copies that file to the hosts. The setting then survives restarts.
 *
 * The file is copied by the code of `fleet upgrade`, which would also roll out any other pending change. So the
 * functions here first check that the hosts are up to date, which means that they have the local package and settings.
 */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile } from '../../../ops/operator/files/directories.ts';
import type { Fleet } from '../../../tools/fleet/fleet.ts';
import { type Progress, withOutcome } from '../../../tools/fleet/host.ts';
import { assertUpgraded, fleetUpgrade, upgradeWithoutRestart } from '../../../tools/fleet/upgrade.ts';
import { ownerOf, SETTINGS, type Setting } from '../../../tools/tune/settings.ts';
import { dashed } from '../../options/settings.ts';
import { withoutTuned, withTuned } from '../../options/tuned-settings.ts';
import { note, printable } from '../../output.ts';

const progress: Progress = (host, text) => note(printable(`${host.name}: ${text}`));

/** Returns the path of `settings.toml` with symbolic links resolved, so that a save replaces the file, not a link. */
function pathOf({ home }: Fleet): string {
  const path = join(home, 'settings.toml');
  return existsSync(path) ? realpathSync(path) : path;
}

const textOf = (fleet: Fleet): string => (existsSync(pathOf(fleet)) ? readFileSync(pathOf(fleet), 'utf8') : '');
const textWith = (fleet: Fleet, setting: Setting): string =>
  withTuned(textOf(fleet), ownerOf(setting), dashed(setting.option), setting.value);

/**
 * Returns a rejection handler that rethrows the error with `outcome` added: a sentence about what has changed so far.
 */
export const failWith =
  (outcome: string) =>
  (error: unknown): never => {
    throw withOutcome(error, outcome);
  };

/**
 * Rejects if storing a setting would fail, because `settings.toml` cannot be edited or the hosts are not up to date.
 */
export async function checkStorable(fleet: Fleet): Promise<void> {
  for (const setting of SETTINGS) textWith(fleet, setting);
  await assertUpgraded(fleet);
}

/** Writes `setting` into `settings.toml`, and copies the file to the hosts without restarting the servers. */
export async function store(fleet: Fleet, setting: Setting): Promise<void> {
  await checkStorable(fleet).catch(failWith('The setting is in effect, but was not saved in settings.toml'));
  await replaceFile(pathOf(fleet), textWith(fleet, setting));
  await upgradeWithoutRestart(fleet, progress).catch(
    failWith('The setting is in effect and saved in settings.toml; run `fleet upgrade` to copy that file to all hosts'),
  );
}

/**
 * Removes from `settings.toml` the settings that `tune` has stored there, and restarts the servers one by one. The
 * restart is needed because a server that started with a tuned setting does not know the previous value.
 */
export async function removeStored(fleet: Fleet): Promise<void> {
  await assertUpgraded(fleet).catch(failWith('Nothing was changed'));
  const text = textOf(fleet);
  if (withoutTuned(text) === text) return;
  await replaceFile(pathOf(fleet), withoutTuned(text));
  await fleetUpgrade(fleet, progress).catch(
    failWith('The tuned settings were removed from settings.toml; run `fleet upgrade` to apply that change'),
  );
}
