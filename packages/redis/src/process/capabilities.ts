/**
 * Describes and compares the capabilities of Redis servers, as text such as `redis=7.2 valkey=9.1 databases=16
 * module:search=80000`. A Redis replica silently skips a replicated command that it does not know, which loses data.
 * So the log and the snapshots record the capabilities of the server that wrote them. A worker refuses such a log or
 * snapshot if its own Redis server is less capable.
 */
import { ScriptoriumError } from 'scriptorium/service';
import type { Control } from './control.ts';

/** Older versions of Redis may replicate a script's call instead of its writes, so they are not supported. */
export const MIN_CAPABILITIES = 'redis=7.0';

const withoutPatch = (version: string): string => version.split('.').slice(0, 2).join('.');

export async function capabilitiesOf(control: Control): Promise<string> {
  const fields = [...(await control.info('server')), ...(await control.info('modules'))];
  const versions = fields.flatMap(([name, value]) => {
    const product = /^(redis|valkey)_version$/.exec(name)?.[1];
    if (product !== undefined) return `${product}=${withoutPatch(value)}`;
    const [, module, version] = (name === 'module' && /^name=([^,\s=]+),ver=(\d+)/.exec(value)) || [];
    return module === undefined ? [] : `module:${module}=${version}`;
  });
  return [...versions, `databases=${await control.setting('databases')}`].join(' ');
}

const parse = (capabilities: string): ReadonlyMap<string, readonly number[]> =>
  new Map(
    capabilities.split(' ').map((ability) => {
      const [name = '', version = ''] = ability.split('=');
      return [name, version.split('.').map(Number)];
    }),
  );

/** Returns whether the capabilities `own` include everything in `needed`, at the same or a later version. */
export function covers(own: string, needed: string): boolean {
  const has = parse(own);
  return [...parse(needed)].every(([name, [major = 0, minor = 0]]) => {
    const [ownMajor = -1, ownMinor = 0] = has.get(name) ?? [];
    return ownMajor > major || (ownMajor === major && ownMinor >= minor);
  });
}

/**
 * Throws CODE_MISSING unless `own` includes all the capabilities in `written`. `written` describes the server that
 * wrote the log or a snapshot, and `what` names that log or snapshot for the message.
 */
export function checkCapabilities(own: string, written: Uint8Array, what: string): void {
  const needed = Buffer.from(written).toString('utf8', 0, 4096);
  if (covers(own, needed)) return;
  const message = `${what} was written by a server with ${needed}, and this one has ${own}`;
  const remedy = 'restart this worker with a Redis server that has at least the capabilities of the writer';
  throw new ScriptoriumError('CODE_MISSING', `${message}; ${remedy}`);
}
