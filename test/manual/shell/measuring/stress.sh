# the examples of `stress` run, when they are cut to seconds
# tools/stress tests each fault. Each of these runs has only one.
out='s/$/ --seed 1 --out-dir "$(mktemp -d)"/'
short="s/ --(seconds|faults) [^ ]+//g; s/$/ --faults kill/; $out"

block guides/stress '/mnt/nvme' "$short"
block guides/stress 'kill,partition' "$short"
block guides/stress 'unshare' "s/--faults disk/--faults torn-tail/; $out"
block guides/stress '--rate' "$short"
block guides/stress '--embedded' "$short"
block guides/stress 'fast-check' "$short"
block guides/stress '--shards' "$short"
block guides/testing-a-drive 'burn-in' 's/80% --passes 10/256MiB --passes 1/'

export PEERS=a:7101
start a ask node --dir data --address a:7101 --machine ledger.ts
healthy
block guides/stress '$PEERS' "s/$/ --seconds 3/; $out"
