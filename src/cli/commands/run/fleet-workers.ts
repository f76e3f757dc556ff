/**
 * The options of `fleet up` that configure the workers, and the files that these options need on the hosts. An option
 * that a worker would refuse is refused here, before any host is changed.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, parse } from 'node:path';
import { readTokenFile } from '../../../apps/streams/http/token-file.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { portableModule } from '../../../node/machine/bundle.ts';
import { readKeyFile } from '../../../ops/archive/key-file.ts';
import { readFleetFile } from '../../../tools/fleet/fleet-file.ts';
import { DEFAULT_PORT, type UpOptions } from '../../../tools/fleet/up.ts';
import { machineSettings, readSettings } from '../../options/machine-settings.ts';
import { badOption, filePath, integer, type Settings } from '../../options/options.ts';
import { textInFile } from '../../options/settings.ts';
import { machineAt, machineOption } from '../../options/shared.ts';
import { archiveOptions } from '../../services/archive/options.ts';

export const workerOptions = {
  machine: machineOption,
  machineSettings,
  httpPort: integer({
    description: 'Port on which each worker serves Durable Streams over HTTPS; needs --machine and --http-tokens.',
    minimum: 1024,
    maximum: 65_535,
  }),
  httpTokens: filePath({
    description: 'Token file from `token add`; it is copied to the hosts whenever this flag is given.',
  }),
  archive: archiveOptions.archive,
  archiveKey: filePath({ description: 'File with the key that encrypts the archive; it is copied to the hosts.' }),
};

type Given = Settings<typeof workerOptions> & { readonly outDir: string; readonly port: number | undefined };

/**
 * Returns the command-line flags for the workers, and the files to which those flags refer. `files` maps each file's
 * path on a host to its content.
 */
async function flagsAndFiles(given: Given) {
  const { machine, httpPort, httpTokens, archive, archiveKey, outDir } = given;
  const workerFlags: Record<string, string> = {
    ...(machine !== undefined && { '--machine': machine }),
    ...(httpPort !== undefined && { '--http': String(httpPort) }),
    ...(archive !== undefined && { '--archive': archive }),
  };
  const files: Record<string, string> = {};
  // Adds a file to copy to the hosts, and a flag with the file's path. With `whyFixed`, the file must not change after
  // an earlier `fleet up`. A change is then refused with an error, and `whyFixed` is the error's advice to the user.
  const bring = (flag: string, name: string, text: string, whyFixed?: string): void => {
    const path = `files/${name}`;
    const here = join(outDir, 'files', name);
    if (whyFixed !== undefined && existsSync(here) && readFileSync(here, 'utf8') !== text)
      throw badOption(`${flag} differs from what this fleet was created with, so nothing was changed; ${whyFixed}`);
    workerFlags[flag] = path;
    files[path] = text;
  };
  if (machine !== undefined) {
    const { name } = await machineAt('--machine', machine);
    if (name === undefined)
      bring(
        '--machine',
        `${parse(machine).name}.mjs`,
        await portableModule(machine),
        'run `upgrade-code` to change the code',
      );
  }
  if (given.machineSettings !== undefined) {
    if (machine === undefined) throw badOption('--machine-settings needs --machine');
    const text = encodeSettings(readSettings(given.machineSettings)) ?? '{}';
    bring('--machine-settings', 'machine-settings.json', text, 'run `upgrade-code` to change the settings');
  }
  if (httpTokens !== undefined) {
    await readTokenFile(httpTokens);
    bring('--http-tokens', 'tokens.json', readFileSync(httpTokens, 'utf8'));
  }
  if (archiveKey !== undefined) {
    await readKeyFile(archiveKey);
    bring('--archive-key', 'archive.key', readFileSync(archiveKey, 'utf8'), 'keep the old key: the archive needs it');
  }
  return { workerFlags, files };
}

/**
 * Checks the options for the workers, and returns them in the form that `fleetUp` takes. The check also takes into
 * account `settings.toml` and the flags that were given to earlier runs of `fleet up`.
 */
export async function forWorkers(given: Given): Promise<Pick<UpOptions, 'workerFlags' | 'files' | 'archive'>> {
  const { outDir, port = DEFAULT_PORT, httpPort, httpTokens, archive } = given;
  const { workerFlags, files } = await flagsAndFiles(given);
  const all = { ...(await readFleetFile(outDir))?.workerFlags, ...workerFlags };
  const setting = (key: string) => all[`--${key}`] ?? textInFile(join(outDir, 'settings.toml'), 'worker', key);
  if ((httpPort ?? httpTokens) !== undefined && ['http', 'http-tokens', 'machine'].map(setting).includes(undefined))
    throw badOption('HTTP needs --http-port, --http-tokens, and --machine with scriptorium/logs or a typed machine');
  if (httpPort === port || httpPort === port + 1) throw badOption(`--http-port: a server already uses ${httpPort}`);
  // A relative path would lie in the fleet's folder, which `fleet down` removes.
  if (archive !== undefined && !/^(\/|\w+:\/\/)/.test(archive))
    throw badOption('--archive must be s3://BUCKET/PREFIX, or the absolute path of a folder that all hosts share');
  return { workerFlags, files, archive: { url: setting('archive'), keyFile: setting('archive-key') } };
}
