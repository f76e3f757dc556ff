# a developer can get help, build a machine, and start local clusters
# Needs: redis-cli redis-benchmark
block reference/cli '--help' >/dev/null
block reference/errors '--print-config' >/dev/null
prints Remedy block reference/cli 'explain'
prints Remedy block reference/alarms 'CODE_MISSING'
block reference/alarms 'node --version'
block reference/alarms 'ip -s' >/dev/null
block reference/errors 'ip -brief'
exits 1 block reference/alarms 'printenv' # Neither variable is set.

mkdir src
cp machine.ts seats.ts src
block guides/machine-module 'src/machine.built'
block guides/machine-module 'dist/machine.built'
block guides/machine-module '.gitignore'
block reference/cli 'scriptorium build'
ls {src,dist}/machine.built.js src/seats.built.js

block reference/cli 'scriptorium new'
test -f my-service/server.ts

# Starts a block of `dev` in a new directory, and waits until its cluster serves.
export SCRIPTORIUM_DEV_SCRIBE_COUNT=1 SCRIPTORIUM_DEV_WORKER_COUNT=1
develop() {
  SCRIPTORIUM_DEV_DIR=$(mktemp -d) start a "$@"
  eventually scriptorium status --peers 127.0.0.1:7101
}

develop block operating/deployment 'scriptorium dev'
prints 'INCR: .*requests per second' block reference/key-value-store 'redis-benchmark' '2s/$/ -n 2000/'
stop a
develop block guides/state-machine 'dev'
stop a
echo '{"priceCents":500}' >shop.json
for line in 1 2; do
  develop block guides/settings 'shop.json' "$line!d"
  stop a
done
scriptorium archive key archive.key
develop block guides/archive 'scriptorium dev'
