# an operator can add, replace and remove separate scribes, and choose the quorums
export PEERS=a:7101,b:7101,c:7101
for host in a b c; do
  start $host ask scribe --dir data --advertise $host:7101
  start $host ask worker --advertise $host:7120
done
block operating/rolling-upgrade '--workers'

# A command adds only a scribe that the voters list.
for host in a b c; do
  stop $host
  PEERS=$PEERS,d:7101,e:7101 start $host ask scribe --dir data --advertise $host:7101
  start $host ask worker --advertise $host:7120
done
eventually prints 'failure tolerance: 1' exits 0,5 ask status

start d block operating/zones '--spare '
start e block operating/zones '--spares'
block operating/zones 'members add'
ask members remove --id d --allow-zone-risk
stop d e

start d block reference/membership '--spare'
start e ask scribe --dir data --spare --advertise e:7101
block reference/membership 'members add'
ask members add --non-voter e:7101
block reference/membership '--commit-quorum'
block reference/membership '--majorities'
ask members remove --id d
stop d

start d block reference/alarms '--spare'
prints 'd +voter' block reference/alarms 'members replace'
block reference/membership 'members remove' 's/--id c/--id e/'
