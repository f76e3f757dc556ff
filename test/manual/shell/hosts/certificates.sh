# an operator can issue, renew and revoke certificates, replace the authority, and turn TLS on
# Needs: rsync
export PEERS=a:7101,b:7101,c:7101
block operating/certificates 'certificate init'
for host in a b c; do
  block operating/certificates 'certificate node' "s/\ba\b/$host/g"
  start $host block operating/certificates '--dir data'
done
distribute() {
  block operating/certificates 'for host'
  eventually prints 'failure tolerance: 1' block operating/certificates 'status'
}
distribute

block operating/certificates 'client shop'
block operating/certificates 'revoke'
prints 'shop.*withdrawn' block operating/certificates 'certificate list'

block operating/certificates 'replace-ca'
distribute
block operating/certificates 'renew --all'
distribute
block operating/certificates '--finish'
distribute
stop a b c

# A cluster without TLS gets certificates.
rm -r data cluster root/etc/scriptorium/tls
export PEERS=a:7101
start a scriptorium node --dir data --peers $PEERS --insecure
eventually scriptorium status --peers $PEERS
block operating/certificates 'init --dir cluster --peers'
block operating/certificates 'certificate node'
stop a
start a block operating/certificates '--dir data'
eventually block operating/certificates 'status'
block operating/certificates 'require'
block operating/certificates 'optional'
eventually exits 1,3,4 scriptorium status --peers $PEERS
eventually block operating/certificates 'status' # The node has refused that command, and still runs.
