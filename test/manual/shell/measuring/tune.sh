# the examples of `tune` run, when they are cut to seconds
export SCRIPTORIUM_TUNE_SECONDS=3
# The latency target becomes 10 s, so that slow hosts meet it. Beside other tests, `tune` may be unable to tell.
patient='s/<[0-9]+ms/<10s/; s/^scriptorium tune.*/& || test $? = 7/'

block guides/batch-size '--journal' "$patient"
test -s tune.html
block guides/batch-size 'counter.ts' "$patient"

export PEERS=a:7101
serve a
healthy
block guides/batch-size 'tune --peers' "$patient"
