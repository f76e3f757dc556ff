/**
 * A state machine that keeps every command in its heap until the command `drop`, and answers with the number that it
 * keeps. After the command `drift`, its digest differs between processes.
 */
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

export default function createKeeper(): StateMachine {
  let texts: string[] = [];
  let drift = 0;
  const answer = (): Uint8Array => Buffer.from(String(texts.length));
  return {
    apply(command) {
      const text = Buffer.from(command).toString('latin1');
      if (text === 'drop') texts = [];
      else if (text === 'drift') drift = process.pid;
      else texts.push(text);
      return answer();
    },
    read: answer,
    digest: () => `${texts.length} ${drift}`,
  };
}
