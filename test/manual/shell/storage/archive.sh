# an operator can archive a cluster, and restore it to a moment or from a backup
# Needs: curl minio
start_s3
block guides/archive '$PWD'
block guides/archive 'AWS_REGION' 's/…/only-for-tests/g'
block guides/archive 'archive key'
export PEERS=10.0.0.1:7101 ADDRESS=10.0.0.1:7101 SECRET=$(<secret) ARCHIVE_KEY=archive.key
start a node dist/server.js
healthy

ask call hold '{"seat":"A1","user":"ann"}'
block guides/back-up-and-restore 'snapshot export'
before_mistake=$(date --utc +%FT%T.%3NZ)
ask call take '"A1"'
prints take block guides/back-up-and-restore 'entries.mjs'
eventually prints 'is whole' block guides/back-up-and-restore 'verify --archive-key'
stop a # A node archives its last entries before it stops.
prints 'is whole' block guides/back-up-and-restore 'export BACKUP'
export BACKUP=$ARCHIVE # The block above ran in a subshell.
block guides/archive 'verify "$ARCHIVE"'
block reference/errors 'verify s3://backups/orders --archive-key'
block guides/back-up-and-restore 'replay'
block guides/back-up-and-restore 'b=10.0.0.2' "s/2026\S+/$before_mistake/"
rm -r restored

block guides/back-up-and-restore '--until' "s/2026\S+/$before_mistake --hold/"
block guides/back-up-and-restore 'shop.old'
block guides/back-up-and-restore 'mv -T restored'
unset ARCHIVE
start a node dist/server.js
healthy
prints ann ask call view
prints released block guides/back-up-and-restore 'release'

# The restored cluster has no archive yet. The following archives have no key.
block reference/alarms '--archive-days 30' 's/orders/old/'
block caveats '--archive-days'
block guides/archive '--archive-tiering'
eventually prints 'is whole' block reference/errors 'archive verify --peers'
block guides/archive 'orders-2'
block reference/errors 'archive verify s3' 's/orders/old/'
stop a
rm -r restored
block reference/restore 'init'

# The backup is from before the mistake, too.
rm -r restored
block guides/back-up-and-restore '--from archive' 's/archive/monday/'
start a block guides/back-up-and-restore 'dev --dir' 's/$/ --machine seats.js/'
eventually prints ann scriptorium call view --cluster restored/cluster.json
stop a
