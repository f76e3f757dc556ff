/**
 * Applies a fault on a host so that it ends without the controller. Its undo is stored in a script, and a watchdog that runs
 * this script is started, before anything is harmed. A lock on the script keeps the undo from overtaking the fault.
 */
import { allEnded } from '../../../base/concurrency.ts';
import { randomHex } from '../../../base/random.ts';
import { FOR_REMOVAL, type Host, outputOf } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';

/** The watchdog undoes a fault after so long. No fault is held for more than 4 s. */
const DEADLINE_SECONDS = 20;

/** The tools for networks and disks are not on the PATH of every user. */
export const WITH_SYSTEM_TOOLS = 'PATH="$PATH:/usr/sbin:/sbin"';

/** In an undo: what follows is left out when the fleet is being removed. */
export const UNLESS_REMOVED = `[ "$1" != ${FOR_REMOVAL} ] || exit 0`;

/** Both are sh text, and end at the first command that fails. */
export interface FaultInjection {
  readonly host: Host;
  /** `$undo` is the path of the undo script, which exists for as long as the fault lasts. */
  readonly apply: string;
  /** Must also work if `apply` has done nothing, or a part, and after a reboot. */
  readonly undo: string;
}

/** Sh text that runs `script` in a session of its own, which outlives the connection. Its `$0` is the undo script. */
export const detached = (script: string, sudo = ''): string =>
  `setsid ${sudo}sh -c ${quote(script)} "$undo" </dev/null >/dev/null 2>&1 9<&- &`;

const undoScript = (path: string, undo: string): string => `# Ends a fault of scriptorium stress, and removes itself.
${WITH_SYSTEM_TOOLS}
undo=${quote(path)}
[ -e "$undo" ] || exit 0
exec 9<"$undo"
flock 9
[ -e "$undo" ] || exit 0
set -e
(
${undo}
) 9<&-
rm -f "$undo"`;

/** It acts at once if it is told to stop, as by a host that ends the processes of a user who has logged out. */
const WATCHDOG = `left=${DEADLINE_SECONDS}
trap left=0 TERM HUP
while [ -e "$0" ] && [ $left -gt 0 ]; do sleep 1; left=$((left - 1)); done
for attempt in 1 2 3; do [ ! -e "$0" ] || sh "$0" || sleep 1; done`;

const armAndApply = (path: string, { apply, undo }: FaultInjection): string => `set -e
${WITH_SYSTEM_TOOLS}
cd /
undo=${quote(path)}
mkdir -p "\${undo%/*}"
printf '%s\\n' ${quote(undoScript(path, undo))} >"$undo" || { rm -f "$undo"; exit 1; }
exec 9<"$undo"
flock 9
sync "$undo" "\${undo%/*}"
${detached(WATCHDOG)}
(
${apply}
) 9<&-`;

/** Resolves to what the script prints. Rejects, naming the host and `what`, unless it succeeds. */
export const runOn = async (host: Host, what: string, script: string): Promise<string> =>
  outputOf(`${what} on ${host.name}`, await host.run(script));

const undoAll = (pattern: string): string =>
  `cd /; for script in ${pattern}; do [ ! -e "$script" ] || sh "$script" || [ ! -e "$script" ] || exit 1; done`;

/** Ends what an earlier run has left on a host: its watchdog may have died in a reboot. Resolves to whether there was any. */
export async function undoLeftovers(host: Host): Promise<boolean> {
  const scripts = `${quote(host.root)}/undo/stress-*.sh`;
  const script = `ls ${scripts} 2>/dev/null; ${undoAll(scripts)}`;
  return (await runOn(host, 'undo the faults of an earlier run', script)) !== '';
}

/** Applies each harm, awaits `meanwhile`, and undoes them all, whatever has failed. `meanwhile` gets what they printed. */
export async function withFaultsInjected<T>(
  name: string,
  injections: readonly FaultInjection[],
  meanwhile: (printed: readonly string[]) => Promise<T>,
): Promise<T> {
  const file = `stress-${name}-${randomHex(4)}.sh`;
  const pathOn = ({ root }: Host): string => `${root}/undo/${file}`;
  const outcome = allEnded(
    injections.map((injection) =>
      runOn(injection.host, `make ${name}`, armAndApply(pathOn(injection.host), injection)),
    ),
  ).then(meanwhile);
  await Promise.allSettled([outcome]);
  const undone = allEnded(injections.map(({ host }) => runOn(host, `undo ${name}`, undoAll(quote(pathOn(host))))));
  return (await allEnded<unknown>([outcome, undone]))[0] as T;
}
