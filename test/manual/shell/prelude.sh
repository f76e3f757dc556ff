# The functions that the scripts in this folder may call. Every shell of a script reads this file first (see run.ts).
set -eo pipefail

# The manual does not retry its commands, so a stall of the test's host must not cause an election.
export ELECTION_MILLIS=2000
export SCRIPTORIUM_{NODE,SCRIBE,WORKER}_ELECTION_TIMEOUT_MILLIS=$ELECTION_MILLIS
# This lets rsync copy to a host's folder.
export RSYNC_RSH="sh -c 'cd ~/\$0 && exec \"\$@\"'"

# Runs a block of the manual in this shell. A script names the block by its page and some of its words, and run.ts puts
# the block's text in their place. A further argument is a sed script, which replaces a placeholder or shortens a run.
block() {
  local text
  text=$(sed -E "${2:-}" <<<"$1")
  echo "\$ $text" >&2
  eval "$text"
}

# Runs `scriptorium` with the flags that connect it to the cluster.
ask() { scriptorium "$@" --peers "$PEERS" --secret-file secret; }

# Runs a command in a new shell. Bash ignores `set -e` in a condition, and would otherwise judge only a block's last line.
strictly() { bash -c '"$@"' bash "$@"; }

# `on HOST COMMAND…` runs a command in the network and the folder of a host. $POD gives the host another name.
on() {
  local namespace=vm$(tr a-e 1-5 <<<"$1")
  (cd ~/"$1" && ip netns exec "$namespace" unshare --uts bash -c 'hostname "$0" && "$@"' "${POD:-$1}" "${@:2}")
}

# `start HOST COMMAND…` leaves a command running on a host. A host's commands log to its file `log`.
start() {
  setsid bash -c 'on "$@"' bash "$@" >>~/"$1"/log 2>&1 &
  echo $! >>~/"$1"/groups
  disown
}

# `stop HOST…` sends SIGTERM to all that `start` has started on the hosts, and waits for its end.
stop() {
  local host group groups=()
  for host; do
    groups+=($(<~/"$host"/groups))
    rm ~/"$host"/groups
  done
  for group in "${groups[@]}"; do kill -- "-$group"; done
  for group in "${groups[@]}"; do
    while kill -0 -- "-$group" 2>/dev/null; do sleep 0.1; done
  done
}

# `serve HOST…` starts the application on the hosts, with the peers in $PEERS.
serve() {
  local host
  for host; do ADDRESS=$host:7101 SECRET=$(<secret) start "$host" node dist/server.js; done
}

# Repeats a command until it succeeds. After two minutes, it fails with the last output and the ends of the logs.
eventually() {
  local output end=$((SECONDS + 120))
  until output=$(strictly "$@" 2>&1); do
    if ((SECONDS > end)); then
      tail -n 5 ~/*/log >&2 || true
      echo "$output" >&2
      return 1
    fi
    sleep 0.5
  done
  echo "$output"
}

healthy() { eventually ask status; }

# `prints PATTERN COMMAND…` requires the command to succeed, and a line of its output to match.
prints() {
  local output code=0
  output=$(strictly "${@:2}") || code=$?
  echo "$output"
  ((code == 0)) && grep -Eq -- "$1" <<<"$output" || { echo "expected: $1" && false; }
}

# `exits CODES COMMAND…` requires one of the exit codes, such as `0,5`.
exits() {
  local code=0
  strictly "${@:2}" || code=$?
  [[ ,$1, == *,$code,* ]] || { echo "expected the exit code $1, not $code" && false; }
}

# `watch_for PATTERN COMMAND…` runs an endless command on the host e, until a line of its output matches.
watch_for() {
  : >~/e/log
  start e "${@:2}"
  eventually grep -E -- "$1" ~/e/log
  stop e
}

# Starts MinIO on this host, with the manual's bucket, and sets the variables that the manual names for it.
start_s3() {
  export AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=only-for-tests AWS_SECRET_ACCESS_KEY=only-for-tests
  export AWS_ENDPOINT_URL=http://127.0.0.1:9000 AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED=true
  mkdir -p ~/s3/backups
  MINIO_ROOT_USER=only-for-tests MINIO_ROOT_PASSWORD=only-for-tests MINIO_BROWSER=off minio server --quiet ~/s3 >~/s3/log 2>&1 &
  eventually curl -fs $AWS_ENDPOINT_URL/minio/health/cluster
}
