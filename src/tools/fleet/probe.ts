/**
 * Inspects a host over ssh, and checks that it can run a fleet's servers. The probe needs only `sh` on the host, and
 * must leave no file behind.
 */

import { type ErrorCode, ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import { isSupportedNode, SUPPORTED_NODE } from '../../base/supported-node.ts';
import { type Fleet, filesOf } from './fleet.ts';
import { type Host, outputOf } from './host.ts';
import { addonFor, ownSystem } from './release.ts';
import { sh } from './shell.ts';

/** The disk space for Node, this package, and the first segments of a journal. */
const MIN_FREE_BYTES = 512 * 1024 * 1024;
const TOOLS = ['tar', 'gzip', 'setsid', 'flock', 'cmp', 'readlink'];
const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'x64', aarch64: 'arm64' };

/** Returns the path and content of the marker file, which shows that a folder belongs to this fleet and host. */
export const markerOf = (fleet: Fleet, host: Host) => ({
  path: host.path('FLEET'),
  text: `made by scriptorium fleet ${fleet.file.fleetId} for scribe ${fleet.serversOn(host)[0].id}`,
});

/**
 * Returns shell code that prints the state of the fleet's folder: `none`, `ours` (it has our marker) or `foreign`.
 * An empty folder counts as `none`, because an interrupted `fleet up` may have left it before writing the marker.
 */
export function folderState(fleet: Fleet, host: Host): string {
  const { path, text } = markerOf(fleet, host);
  return sh`if [ -L ${host.root} ]; then echo foreign
    elif [ ! -e ${host.root} ]; then echo none
    elif [ "$(cat ${path} 2>/dev/null)" = ${text} ]; then echo ours
    elif names=$(ls -A ${host.root}) && [ -d ${host.root} ] && [ ! -s ${path} ] && [ -z "\${names#FLEET}" ]; then echo none
    else echo foreign; fi`;
}

export interface HostFacts {
  /** The operating system, processor and C library, such as `linux-x64-glibc`. */
  readonly system: string;
  readonly user: string;
  /** Whether the user is root, or can use `sudo` without a password. */
  readonly mayBeRoot: boolean;
  readonly hasSystemd: boolean;
  /** The Node that is installed on the host. Null if there is none, or if it is too old. */
  readonly node: { readonly path: string; readonly version: string } | null;
  readonly hasFolder: boolean;
  readonly hasJournal: boolean;
  /** Whether this fleet's scribe has ever been started on the host. */
  readonly hasRun: boolean;
  /** The name of the host's current release. Null if no release has been installed yet. */
  readonly release: string | null;
  /** The host's IP addresses. The first is the address at which `ssh` reached it. */
  readonly addresses: readonly string[];
  readonly fileSystem: string;
  readonly freeBytes: number;
}

/** Returns the probe script. It prints each result as a line `fact name=value`. */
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

/** The values that the probe script printed, by name. */
type RawFacts = Readonly<Record<string, string | undefined>>;

/** Parses the version and path of the host's Node. Returns null unless this package supports that version. */
function fittingNode(raw: string): HostFacts['node'] {
  const [, version = '', path = ''] = /^(\d+\.\d+\S*) (\/.*)$/.exec(raw) ?? [];
  return isSupportedNode(version) ? { path, version } : null;
}

const factsOf = (raw: RawFacts): HostFacts => ({
  system: `linux-${ARCHITECTURES[raw.machine ?? ''] ?? raw.machine}-${raw.musl === 'yes' ? 'musl' : 'glibc'}`,
  user: raw.user ?? '',
  mayBeRoot: raw.root === 'yes',
  hasSystemd: raw.systemd === 'yes',
  node: fittingNode(raw.node ?? ''),
  hasFolder: raw.folder === 'ours',
  hasRun: raw.run === 'yes',
  hasJournal: raw.journal === 'yes',
  release: raw.release || null,
  addresses: [...new Set(raw.addresses?.split(' '))].filter((address) => /^[\da-f.:]+$/i.test(address)),
  fileSystem: raw.fileSystem ?? '',
  freeBytes: Number(raw.free) * 1024,
});

type Defect = readonly [ErrorCode, string];

function* defectsOfSystem(raw: RawFacts, { system, node }: HostFacts): Iterable<Defect> {
  if (raw.kernel !== 'Linux') return yield ['NOT_BUILT', `it must run Linux, but runs ${raw.kernel ?? 'no sh'}`];
  if (raw.missing) yield ['NOT_BUILT', `it does not have the programs ${raw.missing.trim()}: install them`];
  if (addonFor(system) === null)
    yield ['NOT_BUILT', `this package has no journal for ${system}: use a package that includes all prebuilt binaries`];
  if (node === null && system !== ownSystem())
    yield ['NOT_BUILT', `it is ${system}, but your Node is for ${ownSystem()}: install ${SUPPORTED_NODE} on it`];
}

function* defectsOfDirectory({ file }: Fleet, host: Host, raw: RawFacts, facts: HostFacts): Iterable<Defect> {
  const { directory, port, phase } = file;
  if (raw.free === undefined) return yield ['BAD_OPTION', `it has no directory ${directory}: mount the disk there`];
  if (raw.folder === 'foreign')
    yield ['NOT_EMPTY', `${host.root} exists, but is not marked as this fleet's folder for this host: move it away`];
  if (facts.hasRun && phase === 'preparing')
    yield [
      'WRONG_IDENTITY',
      'its scribe has run before, but fleet.json says that no server was ever started: use the newest fleet.json',
    ];
  if (raw.folder !== 'none') return;
  if (raw.writable !== 'yes')
    yield ['READ_ONLY', `${facts.user} may not write to ${directory}, and cannot use sudo without a password`];
  else if (['tmpfs', 'ramfs'].includes(facts.fileSystem))
    yield ['NO_DIRECT_IO', `${directory} is in memory (${facts.fileSystem}): choose a directory on a disk with --dir`];
  else if (raw.direct !== undefined) yield ['NO_DIRECT_IO', `a direct write to ${directory} fails (${raw.direct})`];
  if (facts.freeBytes < MIN_FREE_BYTES)
    yield [
      'NO_SPACE',
      `${directory} has ${formatBytes(facts.freeBytes)} free, but ${formatBytes(MIN_FREE_BYTES)} are needed`,
    ];
  const taken = (raw.ports ?? '').split(' ').map((hex) => Number.parseInt(hex, 16));
  for (const wanted of phase === 'preparing' ? [port, port + 1, Number(file.workerFlags?.['--http'] ?? 0)] : [])
    if (taken.includes(wanted))
      yield ['PORT_IN_USE', `its port ${wanted} is in use: choose another with --port or --http-port`];
}

/** Returns the facts about a host. If the host cannot run the servers, rejects with an error that lists all reasons. */
export async function probe(fleet: Fleet, host: Host): Promise<HostFacts> {
  const printed = outputOf('inspect the host', await host.run(scriptOf(fleet, host)));
  // Take only the `fact` lines, because login scripts may print other output.
  const raw: RawFacts = Object.fromEntries(
    [...printed.matchAll(/fact (\w+)=(.*)/g)].map(([, key, value]) => [key, value]),
  );
  const facts = factsOf(raw);
  const defects = [...defectsOfSystem(raw, facts), ...defectsOfDirectory(fleet, host, raw, facts)];
  if (defects.length === 0) return facts;
  throw new ScriptoriumError(defects[0]![0], defects.map(([, text]) => text).join(', and '));
}
