# the examples of `bench` and `bench disk` run, when they are cut to seconds
# Needs: etcd jq redis-server
# Each example measures one fixed load in place of its search, which tools/bench tests.
export SCRIPTORIUM_BENCH_SECONDS=1 SCRIPTORIUM_BENCH_WARMUP_SECONDS=0 SCRIPTORIUM_BENCH_SCRIBE_COUNT=1
export SCRIPTORIUM_PROBE_DISK_WRITES=10
short='s/ --seconds [0-9]+//; /compare|--rate|--queue-depth/!s/scriptorium bench/& --queue-depth 8/'
cp ledger.ts machine.ts

block operating/tuning 'bench disk'
block reference/alarms 'bench disk'
block guides/benchmarking '/mnt/nvme --html' "$short"
test -s report.html
block guides/benchmarking '--rate 20000' "$short"
block guides/benchmarking 'fast-check' "$short"
block guides/benchmarking '--calls' "$short"
block guides/benchmarking '1,8,64' "$short"
block guides/benchmarking 'small.json' "$short"
block guides/benchmarking '--shards' "$short"
block guides/benchmarking '--against etcd' "$short"
block guides/benchmarking '--workload get' "$short"
block guides/batch-size '--batch 1 ' "$short"
block guides/batch-size '1,4,16,64' "$short"
block guides/batch-size '--batch 64' "$short"
block operating/sizing 'bench' "$short"
block operating/tuning 'bench --machine' "$short"
prints '"unit"' block reference/report-formats 'jq' "$short"
(unset SCRIPTORIUM_BENCH_{SECONDS,WARMUP_SECONDS} && block guides/benchmarking '--sustain' 's/30/0.1 --block-size 256/')
# A report is compared with itself, because two runs may differ by any amount.
ln -s after.json before.json
block guides/benchmarking '--fail-below' "$short"

export PEERS=a:7101
unset SCRIPTORIUM_BENCH_SCRIBE_COUNT
serve a
healthy
block guides/benchmarking '$PEERS' "$short"
block operating/tuning 'bench --peers' "$short"
