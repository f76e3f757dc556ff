# an operator can skip a poison entry, in shard 0 and in a shard of a named machine
cat >poison.js <<'END'
import { defineMachine } from 'scriptorium/machine';

export default defineMachine({
  name: 'seats',
  state: () => ({}),
  commands: (command) => ({
    hoard: command(() => {
      for (const kept = []; ; ) kept.push(new Array(100_000).fill(1));
    }),
  }),
  queries: (query) => ({ view: query(() => 'served') }),
});
END
export PEERS=a:7101
NODE_OPTIONS=--max-old-space-size=128 start a ask node --dir data --address a:7101 --machine poison.js --serve seats=./poison.js,shards=4
healthy

# Sends the command that fills the heap, and prints the index at which the log halts.
poison() {
  exits 1,4 ask call hoard "$@" >&2
  eventually prints 'skip --index' exits 4,5 ask status "$@" | grep -Po 'skip --index \K[0-9]+' | tail -n 1
}

index=$(poison)
eventually block operating/state-divergence 'skip' "s/4711/$index/; /snapshot/d"
eventually block operating/state-divergence 'skip' /skip/d
eventually prints served ask call view

# The block's first line is an example of its own, which a halted shard cannot answer.
index=$(poison --shard seats/3)
eventually block operating/shards 'skip --index' "/call/d; s/1042/$index/"
eventually prints served block operating/shards 'skip --index' /skip/d
