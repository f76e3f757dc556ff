/** Looks a name up as most systems do, in the hosts file and then in the DNS, but without a thread that could hang. */
import { type LookupAddress, promises } from 'node:dns';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';

const QUERY_MILLIS = 1000;
/** These say that a name does not exist, so that the next domain is to be tried. */
const UNKNOWN: readonly unknown[] = ['ENOTFOUND', 'ENODATA'];

/** Finds nothing if the name is unknown, if no name server answers, or when `signal` is aborted. */
export async function resolveDirectly(host: string, signal: AbortSignal): Promise<readonly LookupAddress[]> {
  const listed = listedIn(read('/etc/hosts'), host);
  if (listed.length > 0) return listed.map(withFamily);
  const resolver = new promises.Resolver({ timeout: QUERY_MILLIS, tries: 1 });
  signal.addEventListener('abort', () => resolver.cancel());
  for (const name of fullNames(read('/etc/resolv.conf'), host)) {
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
    const isUnknown = answers.every((answer) => answer.status === 'rejected' && UNKNOWN.includes(answer.reason.code));
    if (!isUnknown || signal.aborted) return found.map(withFamily);
  }
  return [];
}

/** The addresses that the text of a hosts file gives to `host`. */
export const listedIn = (hosts: string, host: string): readonly string[] =>
  linesOf(hosts.toLowerCase()).flatMap(([address = '', ...names]) =>
    isIP(address) !== 0 && names.includes(host.toLowerCase()) ? [address] : [],
  );

/** The names to ask for, in the order of resolv.conf(5). */
export function fullNames(settings: string, host: string): readonly string[] {
  if (host.endsWith('.')) return [host];
  const lines = linesOf(settings);
  const domains = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? [];
  const minDots = Number(/\bndots:(\d+)/.exec(lines.flat().join(' '))?.[1] ?? 1);
  const searched = domains.filter((domain) => domain !== '.').map((domain) => `${host}.${domain}`);
  return host.split('.').length > minDots ? [host, ...searched] : [...searched, host];
}

const withFamily = (address: string): LookupAddress => ({ address, family: isIP(address) });

const linesOf = (text: string): string[][] =>
  text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/),
  );

function read(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}
