/**
 * A program that opens the given journal, in one of three modes:
 *
 * - `hold` only keeps the journal open.
 * - `append` appends until it is killed, and prints the last durable index, or the error if the journal fails.
 * - `exit` appends likewise, and calls process.exit while appends are in flight.
 */
import { makeBatch, TestJournal } from './temporary.ts';

const [directory, mode] = process.argv.slice(2) as [string, 'hold' | 'append' | 'exit'];
const opened = await TestJournal.open(directory);
process.stdout.write('open\n');
void opened.failure.then((error) => process.stderr.write(`${error}\n`));
if (mode === 'hold') {
  setInterval(() => {}, 60_000);
} else {
  let durable = 0;
  for (let index = opened.journal.sublog(0).tail.index + 1; ; index += 8) {
    const writeSequences = Array.from({ length: 8 }, (_, at) =>
      opened.journal.append(makeBatch({ firstIndex: index + at })),
    );
    await opened.durable(writeSequences[3] as number);
    durable = index + 3;
    process.stdout.write(`${durable}\n`);
    if (mode === 'exit' && durable > 100) process.exit(0);
  }
}
