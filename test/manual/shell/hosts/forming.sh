# servers form a cluster from one DNS name or a list, and can change their secret
# Needs: openssl rsync
# The hosts have no ssh server, so rsync takes the place of scp.
block operating/certificates 'umask'
block guides/several-hosts 'scp -p' 's/10.0.0.1 10.0.0.2 10.0.0.3/b c/; s/scp/rsync -I/; s|app/||'
for host in a b c; do cp secret ~/$host/root/secret/token; done
export PEERS=10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101

# Waits for the cluster, and then removes it.
formed() {
  eventually prints 'failure tolerance: 1' ask status
  stop a b c
  rm -rf ~/*/data ~/*/root/data
}

for host in a b c; do start $host block guides/several-hosts 'ADDRESS' "/^ADDRESS/s/0\.1/0.$(tr a-c 1-3 <<<$host)/"; done
formed
for host in a b c; do start $host block operating/peers '--peer-count'; done
formed
for host in a b c; do start $host block guides/containers '--peer-count'; done
formed
for host in a b c; do POD=s-$(tr a-c 0-2 <<<$host) start $host block guides/containers 's-0.s' /worker/d; done
start a block guides/containers 's-0.s' /scribe/d
healthy

block operating/certificates 'mv secret'
block operating/certificates '--previous-secret-file'
