# an operator can replace and move hosts, and recover from the loss of a majority
export PEERS=a:7101,b:7101,c:7101
serve a b c
eventually block operating/peers 'export PEERS=a:7101,b:7101,c'
ask call hold '{"seat":"A1","user":"ann"}'

# A new disk at the same address.
stop c
eventually prints 'cannot reach c:7101: ' exits 5 ask status
rm -r ~/c/data
start c block operating/peers 'ADDRESS=c'
eventually prints 'failure tolerance: 1' ask status

# The same disk at a new address, and back.
stop c
mv ~/c/data ~/d
start d block operating/peers 'ADDRESS=d:7101 SECRET'
eventually prints 'd:7101 +ok' block operating/peers 'members list'
stop d
mv ~/d/data ~/c
serve c
eventually prints 'c:7101 +ok' ask members list

# A new disk at a new address, while the old host is dead.
stop c
start d block operating/peers 'ADDRESS=d:7101 PEERS'
block operating/peers 'members replace'
export PEERS=a:7101,b:7101,d:7101
eventually prints 'absent-peer: .*the members are .*d:7101.*Remedy: if that peer was replaced' ask status
for host in a b; do
  stop $host
  serve $host
  block operating/peers 'until'
done
eventually prints 'failure tolerance: 1' ask status

# Two of the three disks are lost.
stop a b d
rm -r ~/b/data ~/d/data
plan=$(exits 0,1,2 block operating/lost-quorum 'unsafe-recover' 2>&1)
read -r _ CLUSTER_ID _ PLAN < <(grep -Eo -- '--confirm-cluster \w+ --confirm-plan \w+' <<<"$plan")
block operating/lost-quorum '--into'
block operating/lost-quorum 'shop.old'
block operating/lost-quorum 'SCRIBE-ID' 's/SCRIBE-ID/a/'
serve a b d
block guides/back-up-and-restore 'failure tolerance'
prints ann ask call view
