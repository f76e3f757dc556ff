# the examples of `bench` and `bench disk` run, when they are cut to seconds
# Needs: jq
# Each example measures one fixed load in place of its search, which tools/bench tests.
export SCRIPTORIUM_BENCH_SECONDS=1 SCRIPTORIUM_BENCH_WARMUP_SECONDS=0 SCRIPTORIUM_BENCH_SCRIBE_COUNT=1
export SCRIPTORIUM_BENCH_DISK_WRITES=10
short='s/ --seconds [0-9]+//; s/ --p99 [^ ]+//; /compare|--rate|--queue-depth/!s/scriptorium bench/& --queue-depth 8/'
cp ledger.ts machine.ts

block operating/tuning 'bench disk'
block reference/alarms 'bench disk'
block guides/benchmarking '/mnt/nvme --html' "$short"
test -s report.html
block guides/benchmarking '--p99' "$short"
block guides/benchmarking '--rate 20000' "$short"
block guides/benchmarking 'fast-check' "$short"
block guides/benchmarking '--calls' "$short"
block guides/benchmarking '1,8,64' "$short"
block guides/benchmarking 'small.json' "$short"
block guides/benchmarking '--shards' "$short"
block operating/sizing 'bench' "$short"
block operating/tuning 'bench --machine' "$short"
prints '"unit"' block reference/report-formats 'jq' "$short"
(unset SCRIPTORIUM_BENCH_{SECONDS,WARMUP_SECONDS} && block guides/benchmarking '--sustain' 's/30/0.1 --block-size 256/')
# A build is compared with itself, and may differ from itself by any amount.
block guides/benchmarking 'bench turns' "s|--programs.*|--programs \$HOME/\$program,\$HOME/\$program --rounds 6 --flags='--workload journal --queue-depth 8'|"

export PEERS=a:7101
unset SCRIPTORIUM_BENCH_SCRIBE_COUNT
serve a
healthy
block guides/benchmarking '$PEERS' "$short"
block operating/tuning 'bench --peers' "$short"
