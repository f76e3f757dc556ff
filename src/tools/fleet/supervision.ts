/**
 * Generates the files that start and stop a fleet's servers on their hosts. Each server has a control script. Where
 * systemd is available, the script delegates to a systemd unit. Otherwise it runs the server as a background process.
 */
import { addressOf, splitAddress } from '../../net/address.ts';
import { type Fleet, filesOf, type Server } from './fleet.ts';
import { PROCESS_MARK, PROGRAM } from './host.ts';
import { sh } from './shell.ts';

const MAX_LOG_BYTES = 16 * 1024 * 1024;

export const unitNameOf = (fleet: Fleet, { role, id }: Server): string =>
  `scriptorium-${fleet.file.fleetId}-${role}-${id}.service`;

export const unitPathOf = (fleet: Fleet, server: Server): string => `/etc/systemd/system/${unitNameOf(fleet, server)}`;

/** Quotes text for a systemd unit file, in which `%` begins a specifier and a backslash begins an escape. */
const unitWord = (text: string): string => `"${text.replace(/["\\]/g, '\\$&').replaceAll('%', '%%')}"`;

export const unitOf = (
  server: Server,
): string => `# Made by \`scriptorium fleet up\`; \`scriptorium fleet down\` removes it.
[Unit]
Description=Scriptorium ${server.role} ${server.id}
Wants=network-online.target
After=network-online.target nss-lookup.target
RequiresMountsFor=${unitWord(server.host.root)}
StartLimitIntervalSec=0

[Service]
User=${server.host.entry.user}
ExecStart=/bin/sh ${unitWord(filesOf(server).script.replaceAll('$', () => '$$'))} run
Restart=on-failure
RestartSec=2
RestartPreventExitStatus=2 3
TimeoutStopSec=30
KillMode=mixed
LimitNOFILE=65536
LimitMEMLOCK=8M
NoNewPrivileges=yes

[Install]
WantedBy=multi-user.target
`;

function commandLineOf({ file, hosts, scribes }: Fleet, server: Server): readonly string[] {
  const { id, role, host, address, directory } = server;
  const { release } = filesOf(server);
  const hasFormed = file.phase === 'formed' || file.from !== undefined;
  const zone = file.zones?.[hosts.indexOf(host)];
  const own = Object.entries(file.workerFlags ?? {}).map(
    ([flag, value]) => `${flag}=${flag === '--http' ? addressOf(host.entry.listen, Number(value)) : value}`,
  );
  return [
    ...[`${release}/node`, `${release}/${PROGRAM}`, role, '--config', `${release}/settings.toml`],
    ...['--peers', scribes.map((scribe) => scribe.address).join(), '--tls', `${directory}/tls`],
    ...(role === 'scribe' ? ['--dir', directory, ...(hasFormed ? ['--never-form'] : [])] : ['--id', id, ...own]),
    ...(zone === undefined ? [] : ['--zone', zone]),
    ...['--listen', addressOf(host.entry.listen, splitAddress(address).port), '--advertise', address],
  ];
}

/** Returns the control script's `start` and `stop` cases for a host with systemd. */
const underSystemd = (unit: string): string => sh`
start|stop)
  [ "$(id -u)" = 0 ] || exec sudo -n systemctl "$1" ${unit}
  exec systemctl "$1" ${unit} ;;`;

/**
 * Returns the control script's `start` and `stop` cases for a host without systemd.
 *
 * `start` launches the script's `run` case in the background, and waits until `run` has recorded its process id:
 * 1. `failure=$(…)` waits until `run` closes its output.
 * 2. `run` records the id, and then closes that output by redirecting it to the log file.
 * If `run` fails before the redirection, `failure` holds the error message.
 */
const inBackground = (user: string): string => sh`
start)
  [ "$(id -un)" = ${user} ] || exec sudo -n -u ${user} sh "$0" start
  exec 9<"$0"; flock 9
  pid >/dev/null && exit
  failure=$(setsid sh "$0" run </dev/null 2>&1 9<&- &)
  [ -z "$failure" ] || { echo "$failure" >&2; exit 1; } ;;
stop)
  process=$(pid) || exit 0
  kill -TERM "$process"; kill -CONT "$process" 2>/dev/null
  tenths=0
  while [ "$(pid)" = "$process" ]; do
    tenths=$((tenths + 1))
    [ $tenths != 300 ] || kill -KILL "$process"
    [ $tenths != 600 ] || { echo "process $process did not exit" >&2; exit 1; }
    sleep 0.1
  done ;;`;

/**
 * Returns a server's control script. Process ids are reused, so the script identifies the server's process by its id,
 * its start time and the kernel's boot id. The script stores these three values as the target of a symbolic link,
 * because a symbolic link can be created even on a full disk.
 *
 * Once the cluster has formed, its scribes get `--never-form`. If all journals were lost, the scribes would otherwise form
 * a new, empty cluster.
 *
 * A worker counts its crashes in its RUNTIME_DIRECTORY. That is the fleet's folder, so `fleet down` leaves nothing.
 */
export function scriptOf(fleet: Fleet, server: Server, moreFlags: readonly string[] = []): string {
  const { host } = server;
  const { log, process: record } = filesOf(server);
  return [
    sh`# Made by "scriptorium fleet up". Usage: sh THIS-FILE start|stop|pid
identity() {
  fields=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
  set -- "$1" \${fields##*) }
  [ "$2" != Z ] && echo "$1:\${21}:$(cat /proc/sys/kernel/random/boot_id)"
}
pid() {
  known=$(readlink ${record}) && [ "$(identity "\${known%%:*}")" = "$known" ] && echo "\${known%%:*}"
}
case $1 in
pid) pid ;;
run)
  umask 077
  cd ${host.root} && ln -sfn "$(identity $$)" ${record} || exit
  [ ! -f ${log} ] || [ "$(wc -c < ${log})" -lt ${MAX_LOG_BYTES} ] || mv -f ${log} ${`${log}.old`}
  ulimit -n "$(ulimit -H -n)" 2>/dev/null
  export ${`${PROCESS_MARK}=${fleet.file.fleetId}`}
  export ${`RUNTIME_DIRECTORY=${host.root}`}
  exec ${[...commandLineOf(fleet, server), ...moreFlags]} >> ${log} 2>&1 ;;`,
    host.entry.usesSystemd ? underSystemd(unitNameOf(fleet, server)) : inBackground(host.entry.user),
    '\n*) exit 2 ;;\nesac\n',
  ].join('');
}
