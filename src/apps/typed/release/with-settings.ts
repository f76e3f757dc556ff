/** Attaches settings to code that is bundled already, so that they need no bundler. */
import { encodeSettings } from '../../../base/machine-settings.ts';
import { withSettings } from '../../../node/machine/code.ts';
import type { Machine } from '../format/definition.ts';
import { checkSettings } from '../runtime/settings.ts';
import { type Release, releaseOf } from './release.ts';

/** Like `releaseOf`. Also rejects with BAD_OPTION if the settings are no plain data, or a given definition refuses them. */
export async function releaseWithSettings(machine: unknown, settings: unknown): Promise<Release> {
  const text = encodeSettings(settings);
  const release = await releaseOf(machine);
  if (typeof machine === 'function') checkSettings((machine as Machine).definition, settings);
  return { ...release, bundle: withSettings(release.bundle, text) };
}
