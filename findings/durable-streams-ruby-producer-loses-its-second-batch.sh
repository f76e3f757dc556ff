#!/usr/bin/env bash
# The Ruby client of Durable Streams numbers a producer's messages, where the protocol numbers its requests. So after a batch of
# two, the server sees a gap and refuses the next. `Producer.open` with a block only logs that refusal, and returns as usual.
#
# Seen with the client 0.1.0 (commit 82f9963) on Ruby 4.0, and @durable-streams/server 0.3.7:
#   the block has returned; sent [1, 2, 3], stored [1, 2]
# Why it matters: this is the form that the README recommends for exactly-once writes. `append!` sends batches of one, and works.
#
# Needs npm, git, and Ruby 3.2 or later with net-http-persistent. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix "$folder" @durable-streams/server@0.3.7
git clone --quiet --bare "${REPOSITORY:-https://github.com/durable-streams/durable-streams}" source
git -C source archive 82f9963ae0b489566352393be9b4796c788c99c2:packages/client-rb/lib | tar x

cat > main.rb <<'PROGRAM'
require_relative 'durable_streams'

stream = DurableStreams.create(ARGV[0], content_type: 'application/json')
# No timer cuts a batch, so that the outcome does not depend on the speed of the machine.
DurableStreams::Producer.open(url: ARGV[0], producer_id: 'batches', linger_ms: 60_000) do |producer|
  producer << '1' << '2'
  producer.flush
  producer << '3'
end
puts "the block has returned; sent [1, 2, 3], stored #{stream.read.to_a}"
DurableStreams::Producer.open(url: ARGV[0], producer_id: 'single', linger_ms: 0) { |one| %w[4 5].each { one.append!(_1) } }
exit stream.read.to_a == [1, 2, 4, 5]
PROGRAM

cat > main.mjs <<'PROGRAM'
import { spawn } from 'node:child_process';
import { DurableStreamTestServer } from '@durable-streams/server';

const url = `${await new DurableStreamTestServer({ port: 0 }).start()}/v1/stream/s`;
spawn('ruby', ['main.rb', url], { stdio: 'inherit' }).on('exit', (code) => process.exit(code ?? 1));
PROGRAM
node main.mjs
