# an operator can look after a machine in shards, from its creation to its deletion
# Needs: curl minio
start_s3
export PEERS=a:7101
SHARDS=yes ARCHIVE=s3://backups/orders serve a
block guides/shards 'until'
eventually block guides/shards 'call owed'
eventually block operating/shards 'status --shard'
prints '20(\.0)? GiB' block operating/shards 'machines quota'
block operating/shards 'rollback'
block reference/alarms '--compact --shard'

ask call hold '{"seat":"A1","user":"ann"}' --shard seats/3
eventually prints '"stuckAt":1' block operating/shards 'deliveries list'
prints 'seats/3:held' block reference/cli 'deliveries list'
block operating/shards 'deliveries skip'

block operating/shards 'machines delete'
eventually prints seats block operating/shards 'archive prune'
stop a

# Separate workers serve the shards. Each line of the next block is for a host of its own.
export PEERS=b:7101
start b ask scribe --dir data --advertise b:7101
start c block operating/shards 'only=0-3' 2d
start d block operating/shards 'only=0-3' 1d
eventually ask call view --shard seats/3
eventually ask call view --shard seats/4
stop c d
start c block reference/cli '--serve'
eventually ask call view --shard seats/4
