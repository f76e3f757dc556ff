/** Finds out what a host is, and whether it is fit. It needs only `sh` there, and must never leave anything behind. */

import { type ErrorCode, ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { type Fleet, filesOf } from './fleet.ts';
import { type Host, outputOf } from './host.ts';
import { addonFor, ownSystem } from './release.ts';
import { sh } from './shell.ts';

/** Node, the package, and the first segments of a journal. */
const MIN_FREE_BYTES = 512 * 1024 * 1024;
const TOOLS = ['tar', 'gzip', 'setsid', 'flock', 'cmp', 'readlink'];
const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'x64', aarch64: 'arm64' };

/** The file that shows that a folder is the fleet's. */
export const markerOf = (fleet: Fleet, host: Host) => ({
  path: host.path('FLEET'),
  text: `made by scriptorium fleet ${fleet.file.fleetId} for scribe ${fleet.serversOn(host)[0].id}`,
});

/** Prints `none`, `ours` or `foreign`. An empty folder with the fleet's id in its name is left of an interruption. */
export function folderState(fleet: Fleet, host: Host): string {
  const { path, text } = markerOf(fleet, host);
  return sh`if [ -L ${host.root} ]; then echo foreign
    elif [ ! -e ${host.root} ]; then echo none
    elif [ "$(cat ${path} 2>/dev/null)" = ${text} ]; then echo ours
    elif names=$(ls -A ${host.root}) && [ -d ${host.root} ] && [ ! -s ${path} ] && [ -z "\${names#FLEET}" ]; then echo none
    else echo foreign; fi`;
}

export interface HostFacts {
  /** Such as `linux-x64-glibc`. */
  readonly system: string;
  readonly user: string;
  /** It is root, or has `sudo` without a password. */
  readonly mayBeRoot: boolean;
  readonly hasSystemd: boolean;
  /** The host's own Node, if it is new enough. */
  readonly node: { readonly path: string; readonly version: string } | null;
  readonly hasFolder: boolean;
  readonly hasJournal: boolean;
  /** A server of this fleet has been started there. */
  readonly hasRun: boolean;
  /** The release that its commands run; null until `fleet up` has got that far. */
  readonly release: string | null;
  /** Its IP addresses, first the one at which `ssh` has reached it. */
  readonly addresses: readonly string[];
  readonly fileSystem: string;
  readonly freeBytes: number;
}

function scriptOf(fleet: Fleet, host: Host): string {
  const { directory } = fleet.file;
  const [scribe, worker] = fleet.serversOn(host);
  const scratch = `${host.root}.probe`;
  return `say() { printf 'fact %s=%s\\n' "$1" "$2"; }
    folder=$(${folderState(fleet, host)})
    ${sh`say folder "$folder"
    say kernel "$(uname -s)"; say machine "$(uname -m)"; say user "$(id -un)"
    { getconf GNU_LIBC_VERSION || grep -E '/libc(.so.6|-2[.])' /proc/self/maps; } >/dev/null 2>&1 || say musl yes
    sudo=; if [ "$(id -u)" = 0 ]; then say root yes; elif sudo -n true 2>/dev/null; then say root yes; sudo='sudo -n'; fi
    [ -d /run/systemd/system ] && say systemd yes
    say node "$(node -p 'process.versions.node + " " + process.execPath' 2>/dev/null)"
    say missing "$(for tool in ${TOOLS}; do command -v $tool >/dev/null || printf '%s ' $tool; done)"
    say addresses "$(echo $(echo "$SSH_CONNECTION" | cut -d ' ' -f 3) $(hostname -I 2>/dev/null ||
      ip -o addr show scope global | awk '{ sub("/.*", "", $4); print $4 }'))"
    say ports "$(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { sub(".*:", "", $2); printf "%s ", $2 }')"
    [ -f ${`${scribe.directory}/IDENTITY`} ] && say journal yes
    [ -L ${filesOf(scribe).process} ] && say run yes
    [ -L ${filesOf(worker).release} ] && say release "$(basename "$(readlink ${host.path('package')})")"
    [ -d ${directory} ] || exit 0
    say fileSystem "$(df -PT ${directory} | awk 'NR == 2 { print $2 }')"
    say free "$(df -Pk ${directory} | awk 'NR == 2 { print $4 }')"
    if [ -w ${directory} ]; then say writable yes; sudo=; elif [ -n "$sudo" ]; then say writable yes; fi
    if [ "$folder" = none ]; then
      failure=$($sudo dd if=/dev/zero of=${scratch} bs=4096 count=1 oflag=direct 2>&1) || say direct "$failure"
      $sudo rm -f ${scratch}
    fi
    exit 0`}`;
}

type Said = Readonly<Record<string, string | undefined>>;

function fittingNode(said: string): HostFacts['node'] {
  const [, version, major, minor, path] = /^((\d+)\.(\d+)\S*) (\/.*)$/.exec(said) ?? [];
  const fits = Number(major) > 20 || (Number(major) === 20 && Number(minor) >= 19);
  return fits ? { path: path!, version: version! } : null;
}

const factsOf = (said: Said): HostFacts => ({
  system: `linux-${ARCHITECTURES[said.machine ?? ''] ?? said.machine}-${said.musl === 'yes' ? 'musl' : 'glibc'}`,
  user: said.user ?? '',
  mayBeRoot: said.root === 'yes',
  hasSystemd: said.systemd === 'yes',
  node: fittingNode(said.node ?? ''),
  hasFolder: said.folder === 'ours',
  hasRun: said.run === 'yes',
  hasJournal: said.journal === 'yes',
  release: said.release || null,
  addresses: [...new Set(said.addresses?.split(' '))].filter((address) => /^[\da-f.:]+$/i.test(address)),
  fileSystem: said.fileSystem ?? '',
  freeBytes: Number(said.free) * 1024,
});

type Defect = readonly [ErrorCode, string];

function* defectsOfSystem(said: Said, { system, node }: HostFacts): Iterable<Defect> {
  if (said.kernel !== 'Linux') return yield ['NOT_BUILT', `it runs ${said.kernel ?? 'no sh'}, and not Linux`];
  if (said.missing) yield ['NOT_BUILT', `it lacks the programs ${said.missing.trim()}: install them`];
  if (addonFor(system) === null)
    yield ['NOT_BUILT', `this package has no journal for ${system}: use one that was packed with all binaries`];
  if (node === null && system !== ownSystem())
    yield ['NOT_BUILT', `it is ${system}, and the Node here is for ${ownSystem()}: install Node 20.19 or later there`];
}

function* defectsOfDirectory({ file }: Fleet, host: Host, said: Said, facts: HostFacts): Iterable<Defect> {
  const { directory, port, phase } = file;
  if (said.free === undefined) return yield ['BAD_OPTION', `it has no directory ${directory}: mount the disk there`];
  if (said.folder === 'foreign') yield ['NOT_EMPTY', `${host.root} lacks the marker of this host: move it away`];
  if (facts.hasRun && phase === 'preparing')
    yield ['WRONG_IDENTITY', 'its scribe has run, which fleet.json does not know: use the newest copy of that file'];
  if (said.folder !== 'none') return;
  if (said.writable !== 'yes')
    yield ['READ_ONLY', `${facts.user} may not write to ${directory}, and has no sudo without a password`];
  else if (['tmpfs', 'ramfs'].includes(facts.fileSystem))
    yield ['NO_DIRECT_IO', `${directory} is in memory (${facts.fileSystem}): name a disk with --dir`];
  else if (said.direct !== undefined) yield ['NO_DIRECT_IO', `a direct write to ${directory} fails (${said.direct})`];
  if (facts.freeBytes < MIN_FREE_BYTES)
    yield [
      'NO_SPACE',
      `${directory} has ${formatBytes(facts.freeBytes)} free of ${formatBytes(MIN_FREE_BYTES)} needed`,
    ];
  const taken = (said.ports ?? '').split(' ').map((hex) => Number.parseInt(hex, 16));
  for (const wanted of phase === 'preparing' ? [port, port + 1, Number(file.workerFlags?.['--http'] ?? 0)] : [])
    if (taken.includes(wanted)) yield ['PORT_IN_USE', `its port ${wanted} is in use: see --port and --http-port`];
}

/** Rejects with all that makes the host unfit. */
export async function probe(fleet: Fleet, host: Host): Promise<HostFacts> {
  const printed = outputOf('look at it', await host.run(scriptOf(fleet, host)));
  // Login scripts may print lines of their own.
  const said: Said = Object.fromEntries(
    [...printed.matchAll(/fact (\w+)=(.*)/g)].map(([, key, value]) => [key, value]),
  );
  const facts = factsOf(said);
  const defects = [...defectsOfSystem(said, facts), ...defectsOfDirectory(fleet, host, said, facts)];
  if (defects.length === 0) return facts;
  throw new ScriptoriumError(defects[0]![0], defects.map(([, text]) => text).join(', and '));
}
