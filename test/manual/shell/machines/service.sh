# an operator can inspect a typed machine, deploy code and roll it back
# Needs: openssl
export PEERS=a:7101 SECRET=$(<secret)
serve a
healthy

eventually block operating/connecting 'printf' 's/,b:7101,c:7101//'
block operating/connecting 'export PATH'
block operating/connecting 'from-secret'
block operating/monitoring 'from-secret'
(cd prometheus/tls && block operating/monitoring 'pkcs12' 's/$/ -passout pass:test/')
eventually prints leader block reference/alarms 'scriptorium top'
eventually prints '"workers"' block reference/alarms 'status --json'
prints 7101 block reference/errors 'ss -ltnp'
block reference/alarms 'ss -tn'

# `check` may find fault with the host on which this test runs.
exits 0,5 block operating/README 'export PEERS' 's/,10.0.0.2:7101,10.0.0.3:7101//'
exits 0,5 block operating/README 'report.json'
test -s report.json

prints 'C3.*eve' block guides/typed-machines 'call hold'
prints 'A1.*ann' block reference/cli 'call hold' /--watch/d
watch_for 'A1.*ann' block reference/cli 'call hold' '/--watch/!d'
prints Z9 block reference/cli 'state accounts'
block operating/snapshots 'snapshot list'

block reference/deploys '--baseline'
block operating/out-of-memory '--dry-run'
block reference/alarms '--dry-run --machine'
block reference/cli '--path seats'
block operating/snapshots '--replay'
block reference/deploys '--replay'
block reference/alarms 'upgrade-code --machine'
cp seats.js dist/shop.js
block guides/settings 'upgrade-code'

upgrade() { ask upgrade-code --machine seats-2.js; }
upgrade
block guides/new-code 'rollback 1 --dry-run'
block guides/new-code 'rollback 1 --peers'
upgrade
block reference/deploys '--accept-losses'
upgrade
cp seats.js stock-1.js # The old module must be beside the server's module.
block reference/deploys 'rollback 1 --machine' 's|dist/||'
prints '"version": *1' ask state --json

ask call remindAll 20
eventually prints '\b17\b.*remind' block guides/typed-machines 'timers failed'
block guides/typed-machines 'timers drop'
block operating/log-retention '--compact'
block operating/corrupt-data 'inspect'

stop a
block operating/corrupt-data 'repair'
block operating/corrupt-data '--apply'
block reference/errors 'ls -ld'
block reference/errors 'df -h'
block concepts/durability 'findmnt'

# The options for the heap must not keep a node from serving.
echo "import './dist/server.js';" >server.js
export ADDRESS=a:7101
start a block operating/tuning '--heap-growing-percent'
healthy
stop a
block operating/out-of-memory 'NODE_OPTIONS'
start a block reference/errors '--max-old-space-size'
healthy
