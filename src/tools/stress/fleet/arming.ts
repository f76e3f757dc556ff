/**
 * Injects a fault on a remote host in such a way that the fault ends even if this process dies or loses its connection.
 *
 * Before the fault is applied, the commands that undo it are stored on the host as an "undo script", and a watchdog is
 * started there. Normally this process runs the undo script. If it does not, the watchdog runs it after a deadline.
 *
 * The undo script must not run before the fault is fully applied. So the shell that applies the fault holds a lock on
 * the script's file (`flock` on descriptor 9), and the undo script first waits for that lock.
 *
 * A change that lasts for a whole run has a lease: this process keeps touching the undo script, and each touch restarts
 * the watchdog's countdown.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { allEnded } from '../../../base/concurrency.ts';
import { randomHex } from '../../../base/random.ts';
import { FOR_REMOVAL, type Host, outputOf } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';

/** The watchdog undoes a fault after this time. No fault is meant to last more than 4 s. */
const DEADLINE_SECONDS = 20;
const LEASE = { seconds: 120, renewalMillis: 5000 };
/** A lease that was renewed this recently belongs to a run that is still alive. */
const FRESH_SECONDS = 30;

/** A shell line that adds the folders of the network and disk tools to PATH. Not every user's PATH includes them. */
export const WITH_SYSTEM_TOOLS = 'PATH="$PATH:/usr/sbin:/sbin"';

/**
 * A line for an undo script, to put before the commands that restart servers. It skips the remaining commands if
 * `fleet down` runs the script, because the servers are then about to be removed.
 */
export const UNLESS_REMOVED = `[ "$1" != ${FOR_REMOVAL} ] || exit 0`;

/** A fault on one host. `apply` and `undo` are shell scripts, which stop at the first command that fails. */
export interface FaultInjection {
  readonly host: Host;
  /** Causes the fault. It may use `$undo`, the path of the undo script, which exists as long as the fault lasts. */
  readonly apply: string;
  /** Ends the fault. It must also work if `apply` ran only partly or not at all, and after a reboot. */
  readonly undo: string;
}

/**
 * Returns a shell command that runs `script` in the background, so that it outlives the ssh session. In `script`, `$0`
 * is the path of the undo script. `wrapper` is a command that runs the script's shell, such as `sudo -n `.
 */
export const detached = (script: string, wrapper = ''): string =>
  `setsid ${wrapper}sh -c ${quote(script)} "$undo" </dev/null >/dev/null 2>&1 9<&- &`;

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

/**
 * The watchdog's script. Some hosts send SIGTERM or SIGHUP to all processes of a user who has logged out, which would
 * end the watchdog and leave the fault in place. So on these signals it undoes the fault immediately.
 */
const watchdog = (seconds: number): string => `left=${seconds} signalled= seen=
trap signalled=yes TERM HUP
while [ -e "$0" ] && [ $left -gt 0 ] && [ -z "$signalled" ]; do
  touched=$(stat -c %Y "$0"); [ "$touched" = "$seen" ] || left=${seconds}; seen=$touched
  sleep 1; left=$((left - 1))
done
for attempt in 1 2 3; do [ ! -e "$0" ] || sh "$0" || sleep 1; done`;

const armAndApply = (path: string, { apply, undo }: FaultInjection, seconds = DEADLINE_SECONDS): string => `set -e
${WITH_SYSTEM_TOOLS}
cd /
undo=${quote(path)}
mkdir -p "\${undo%/*}"
printf '%s\\n' ${quote(undoScript(path, undo))} >"$undo" || { rm -f "$undo"; exit 1; }
exec 9<"$undo"
flock 9
sync "$undo" "\${undo%/*}"
${detached(watchdog(seconds))}
(
${apply}
) 9<&-`;

/** Runs a script on a host, and resolves to its output. If the script fails, the error names the host and `what`. */
export const runOn = async (host: Host, what: string, script: string): Promise<string> =>
  outputOf(`${what} on ${host.name}`, await host.run(script));

const undoAll = (pattern: string): string =>
  `cd /; for script in ${pattern}; do [ ! -e "$script" ] || sh "$script" || [ ! -e "$script" ] || exit 1; done`;

/**
 * Undoes the faults that an earlier run has left on a host, for example because a reboot killed their watchdog.
 * Resolves to true if there were any.
 */
export async function undoLeftovers(host: Host): Promise<boolean> {
  const scripts = `${quote(host.root)}/undo/stress-*.sh`;
  const script = `ls ${scripts} 2>/dev/null; ${undoAll(scripts)}`;
  return (await runOn(host, 'undo the faults of an earlier run', script)) !== '';
}

/**
 * Applies the faults, calls `meanwhile` with the output of each `apply` script, and then undoes all faults, even if an
 * earlier step has failed. Resolves to the result of `meanwhile`.
 */
export async function withFaultsInjected<T>(
  name: string,
  injections: readonly FaultInjection[],
  meanwhile: (printed: readonly string[]) => Promise<T>,
): Promise<T> {
  const file = `stress-${name}-${randomHex(4)}.sh`;
  const pathOn = ({ root }: Host): string => `${root}/undo/${file}`;
  const outcome = allEnded(
    injections.map((injection) =>
      runOn(injection.host, `inject ${name}`, armAndApply(pathOn(injection.host), injection)),
    ),
  ).then(meanwhile);
  await Promise.allSettled([outcome]);
  const undone = allEnded(injections.map(({ host }) => runOn(host, `undo ${name}`, undoAll(quote(pathOn(host))))));
  return (await allEnded<unknown>([outcome, undone]))[0] as T;
}

/** A reboot kills the watchdog, so a renewal also starts a watchdog, unless that of an earlier renewal holds the lock. */
const renewal = (path: string, seconds: number): string => `cd /; undo=${quote(path)}
[ -e "$undo" ] || { echo expired; exit; }
touch -c "$undo"
${detached(watchdog(seconds), `flock -n -o "\${undo%/*}" `)}`;

/**
 * Applies changes that last until the returned function undoes them, or until their lease expires because this process
 * no longer reaches the host. If a change fails, all are undone.
 */
export async function applyUnderLease(
  name: string,
  changes: readonly FaultInjection[],
  onExpired: (host: Host) => void,
  { seconds, renewalMillis } = LEASE,
): Promise<() => Promise<void>> {
  const file = `stress-${name}-${randomHex(4)}.sh`;
  const pathOn = ({ root }: Host): string => `${root}/undo/${file}`;
  const ended = new AbortController();
  let isApplied = false;
  const renewing = changes.map(async ({ host }) => {
    while (await pause(renewalMillis, true, { signal: ended.signal, ref: false }).catch(() => false)) {
      const hasScript = isApplied;
      const { stdout } = await host.run(renewal(pathOn(host), seconds), { timeoutMillis: 2 * renewalMillis });
      if (hasScript && stdout.endsWith('expired\n')) return onExpired(host);
    }
  });
  const undo = async (): Promise<void> => {
    ended.abort();
    await Promise.all(renewing);
    await allEnded(changes.map(({ host }) => runOn(host, `restore the ${name}`, undoAll(quote(pathOn(host))))));
  };
  try {
    await allEnded(
      changes.map((it) => runOn(it.host, `change the ${name}`, armAndApply(pathOn(it.host), it, seconds))),
    );
    isApplied = true;
    return undo;
  } catch (error) {
    await undo().catch(() => {}); // the watchdogs try again
    throw error;
  }
}

/** Returns whether some process is still renewing the lease of the change `name` on this host. */
export async function hasFreshLease(host: Host, name: string): Promise<boolean> {
  const script = `for script in ${quote(host.root)}/undo/stress-${name}-*.sh; do
  [ ! -e "$script" ] || [ $(($(date +%s) - $(stat -c %Y "$script"))) -gt ${FRESH_SECONDS} ] || echo fresh
done`;
  return (await runOn(host, 'look for another run', script)).endsWith('fresh\n');
}
