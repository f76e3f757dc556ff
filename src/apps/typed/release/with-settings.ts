/** Attaches settings to code that is bundled already, so that they need no bundler. */
import { encodeSettings } from '../../../base/machine-settings.ts';
import { withSettings } from '../../../node/machine/code.ts';
import { type Release, releaseOf } from './release.ts';

/** Like `releaseOf`. Also rejects with BAD_OPTION if the settings are no plain data. */
export async function releaseWithSettings(machine: unknown, settings: unknown): Promise<Release> {
  const text = encodeSettings(settings);
  const release = await releaseOf(machine);
  return { ...release, bundle: withSettings(release.bundle, text) };
}
