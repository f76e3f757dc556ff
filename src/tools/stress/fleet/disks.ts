/** Harms the file system that holds the fleet's folder. The callers have seen to it that the host itself does not need it. */
import { quote } from '../../fleet/shell.ts';
import { detached, type Harm } from './arming.ts';
import type { Survey } from './survey.ts';

/** The stalls end by themselves after so many, even if nobody undoes them. */
const MAX_STALLS = 200;

/** No write ends until the undo. */
export const freeze = ({ host, sudo, mountPoint }: Survey): Harm => ({
  host,
  apply: `${sudo}fsfreeze -f ${quote(mountPoint)}`,
  undo: `${sudo}fsfreeze -u ${quote(mountPoint)} 2>/dev/null || true`,
});

/** Writes stall for `millis` again and again. Each stall holds the lock of the undo script, so none begins after the undo. */
export function stall(surveyed: Survey, millis: number): Harm {
  const { host, apply, undo } = freeze(surveyed);
  const mountPoint = quote(surveyed.mountPoint);
  const stalls = `trap '' TERM HUP
exec 8<"$0"
left=${MAX_STALLS}
while flock 8 && [ -e "$0" ] && [ $left -gt 0 ] && fsfreeze -f ${mountPoint}; do
  sleep ${millis / 1000}; fsfreeze -u ${mountPoint}; flock -u 8; sleep 0.005; left=$((left - 1))
done`;
  // The first stall is not detached, so that its failure is seen.
  return { host, apply: `${apply}\n${undo}\n${detached(stalls, surveyed.sudo ?? '')}`, undo };
}

/** Takes all space that the servers' user may have, without writing any data. */
export function fill({ host }: Survey): Harm {
  const ballast = quote(`${host.root}/ballast`);
  return {
    host,
    apply: `mkdir ${ballast}
bytes=$(($(stat -f -c '%f * %S' ${ballast})))
piece=0
while [ $bytes -ge 4096 ]; do
  piece=$((piece + 1))
  fallocate -l $bytes ${ballast}/$piece 2>/dev/null || bytes=$((bytes / 2))
done
[ "$(stat -f -c %a ${ballast})" -lt 256 ] || { echo 'fallocate has not filled the disk' >&2; exit 1; }`,
    undo: `rm -rf ${ballast}`,
  };
}
