/**
 * Keeps a fleet from running scripts that another user of the host could have replaced. The check follows the same rule
 * as sshd's StrictModes.
 */
import { sh } from './shell.ts';

/** The exit code of a script that found its folder unsafe. It is EX_NOPERM of sysexits.h. */
export const UNSAFE_PATH = 77;

/** The maximum number of symbolic links to follow in one path. Linux has the same limit. */
const MAX_LINKS = 40;

/**
 * Returns shell code that exits with UNSAFE_PATH unless the path to `folder` is safe. Every directory and symbolic link
 * on the path must belong to root or to the user who logged in, and no directory may be writable by others.
 *
 * A parent directory may be writable by others if it has the sticky bit, as /tmp does, because other users then cannot
 * rename our files. Parts of the path that do not exist yet count as safe.
 */
export const refuseUnsafePath = (folder: string): string => sh`(
  refuse() { printf "another user of the host could replace the fleet's scripts: %s\n" "$1" >&2; exit 1; }
  me=$(id -u); links=0; at=/; rest=${folder}/
  while found=$(stat -c '%u 0%a' "$at" 2>/dev/null); do
    owner=\${found% *}; mode=\${found#* }
    case $owner in (0|"$me"|"\${SUDO_UID-}") ;; (*) refuse "$at belongs to user $owner; chown it, or use another --dir" ;; esac
    if [ -L "$at" ]; then
      links=$((links + 1)); [ $links -le ${MAX_LINKS} ] || refuse "$at is a loop of symbolic links"
      rest=$(readlink "$at")/$rest
      case $rest in (/*) at=/ ;; (*) at=\${at%/*} ;; esac
    elif [ $((mode & 022)) != 0 ] && { [ -z "$rest" ] || [ $((mode & 01000)) = 0 ]; }; then
      refuse "others may write to $at; run 'chmod go-w' on it"
    fi
    [ -n "$rest" ] || break
    at=\${at%/}/\${rest%%/*}; rest=\${rest#*/}
  done
) || exit ${UNSAFE_PATH}`;
