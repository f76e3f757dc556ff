# Redis clients reach the Redis engine, and its data can be moved in and out
# Needs: openssl redis-server redis-cli
start a block ../packages/redis/README 'dev --dir'
echo 'protected-mode no' >~/e/redis.conf
start e redis-server redis.conf
eventually prints OK redis-cli -h e set greeting hello
redis-cli -h e save
cp ~/e/dump.rdb .

eventually prints '^[0-9]+$' block ../packages/redis/README 'lpush'
eventually prints 127.0.0.1 block ../packages/redis/docs/sentinel-port 'sentinel'
eventually block ../packages/redis/docs/migration 'flushall' 's/redis-cli/& -e/'
prints 'imported 1 key' block ../packages/redis/docs/migration 'import dump.rdb'
eventually block ../packages/redis/docs/migration 'flushall' 's/redis-cli/& -e/'
block ../packages/redis/docs/migration 'redis://10.0.0.5' 's/$/ --cut-over/'
prints OK block ../packages/redis/docs/migration 'config rewrite'
prints hello redis-cli -p 7121 get greeting
stop a e

# A cluster with a secret has TLS on its Redis port. One node is enough to show that.
block ../packages/redis/README 'openssl'
touch redis.conf
export PEERS=10.0.0.1:7101
start a block ../packages/redis/README 'sentinel=' 's/,10.0.0.2:7101,10.0.0.3:7101//'
healthy
prints PONG block ../packages/redis/README '--tls'
rm -r app
block ../packages/redis/docs/migration 'rediss:'
rm -r app dump.rdb
prints hello block reference/key-value-store '--tls' 's/10.0.0.11/10.0.0.1/' <<<'get greeting'
block ../packages/redis/docs/migration 'snapshot export'
stop a
block ../packages/redis/docs/migration 'redis export'
start a block ../packages/redis/docs/migration '--dbfilename'
eventually prints hello redis-cli get greeting
