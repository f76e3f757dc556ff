# Redis clients reach the Redis engine, and its data can be moved in and out
# Needs: openssl redis-server redis-cli
start a block guides/redis-engine 'dev --dir'
echo 'protected-mode no' >~/e/redis.conf
start e redis-server redis.conf
eventually prints OK redis-cli -h e set greeting hello
redis-cli -h e save
cp ~/e/dump.rdb .

eventually prints '^[0-9]+$' block guides/redis-engine 'lpush'
eventually prints 127.0.0.1 block reference/sentinel-port 'sentinel'
eventually block guides/redis-migration 'flushall' 's/redis-cli/& -e/'
prints 'imported 1 key' block guides/redis-migration 'import dump.rdb'
eventually block guides/redis-migration 'flushall' 's/redis-cli/& -e/'
block guides/redis-migration 'redis://10.0.0.5' 's/$/ --cut-over/'
prints OK block guides/redis-migration 'config rewrite'
prints hello redis-cli -p 7121 get greeting
stop a e

# A cluster with a secret has TLS on its Redis port. One node is enough to show that.
block guides/redis-engine 'openssl'
touch redis.conf
export PEERS=10.0.0.1:7101
start a block guides/redis-engine '--sentinel' 's/,10.0.0.2:7101,10.0.0.3:7101//'
healthy
prints PONG block guides/redis-engine '--tls'
rm -r app
block guides/redis-migration 'rediss:'
rm -r app dump.rdb
prints hello block reference/key-value-store '--tls' 's/10.0.0.11/10.0.0.1/' <<<'get greeting'
block guides/redis-migration 'snapshot export'
stop a
block guides/redis-migration 'redis export'
start a block guides/redis-migration '--dbfilename'
eventually prints hello redis-cli get greeting
