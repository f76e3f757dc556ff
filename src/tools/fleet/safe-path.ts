/** Keeps a fleet from running scripts that another user of the host could have replaced. It is the rule of sshd's StrictModes. */
import { sh } from './shell.ts';

/** The exit code of a script that has refused the folder: EX_NOPERM of sysexits.h. */
export const UNSAFE_PATH = 77;

/** As in Linux. */
const MAX_LINKS = 40;

/**
 * Sh text that ends the script unless every directory and symbolic link on the way to `folder` belongs to root or to the user
 * who has logged in, and nobody else may write to these directories. Above `folder` the sticky bit will do, since others then
 * cannot move what is not theirs. What does not exist yet is safe.
 */
export const refuseUnsafePath = (folder: string): string => sh`(
  refuse() { printf "another user there could swap the fleet's scripts: %s\n" "$1" >&2; exit 1; }
  me=$(id -u); links=0; at=/; rest=${folder}/
  while found=$(stat -c '%u 0%a' "$at" 2>/dev/null); do
    owner=\${found% *}; mode=\${found#* }
    case $owner in (0|"$me"|"\${SUDO_UID-}") ;; (*) refuse "$at belongs to user $owner; use chown, or another --dir" ;; esac
    if [ -L "$at" ]; then
      links=$((links + 1)); [ $links -le ${MAX_LINKS} ] || refuse "$at is a loop of symbolic links"
      rest=$(readlink "$at")/$rest
      case $rest in (/*) at=/ ;; (*) at=\${at%/*} ;; esac
    elif [ $((mode & 022)) != 0 ] && { [ -z "$rest" ] || [ $((mode & 01000)) = 0 ]; }; then
      refuse "others may write to $at; run chmod go-w on it"
    fi
    [ -n "$rest" ] || break
    at=\${at%/}/\${rest%%/*}; rest=\${rest#*/}
  done
) || exit ${UNSAFE_PATH}`;
