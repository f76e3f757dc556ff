/** Tests the checkers of the stream and consumer group workloads on hand-written valid and invalid histories. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { GroupChecker } from './group-checker.ts';
import { messageOf } from './messages.ts';
import { START, StreamChecker } from './stream-checker.ts';

const finds = (what: RegExp, run: () => unknown): void =>
  assert.throws(run, (error) => error instanceof WrongAnswer && what.test(error.message));

describe('the checker of a stream', () => {
  const a = (number: number) => messageOf('s', 0, number);
  const b = (number: number) => messageOf('s', 1, number);

  /** Producer 0 has three messages acknowledged, and producer 1 has one on its way. */
  function newChecker(): StreamChecker {
    const made = new StreamChecker('s', 2);
    for (const producer of [0, 0, 0, 1]) made.next(producer);
    made.acknowledge(0);
    return made;
  }

  test('accepts readers that agree, whether or not they see unacknowledged messages', () => {
    const it = newChecker();
    it.beginRead()(it.read(0, [a(1), a(2), a(3)]));
    it.beginRead()(it.read(1, [a(2), a(3), b(1)]));
    it.mayTrim(2);
    it.gone(1);
    it.forget(2);
    it.beginRead()(it.read(1, [a(2), a(3)]));
  });

  test('cannot place the answer to a read from the start once the stream may be trimmed', () => {
    const it = newChecker();
    assert.equal(it.canPlace(START), true);
    it.mayTrim(2);
    assert.equal(it.canPlace(START), false);
    assert.equal(it.canPlace({ position: 1, offset: START.offset }), true, 'a live read that began before goes on');
  });

  test('finds a gap', () => finds(/lost or out of order/, () => newChecker().read(0, [a(1), a(3)])));
  test('finds a repeat', () => finds(/doubled/, () => newChecker().read(0, [a(1), b(1), a(1)])));
  test('finds a message that was not sent', () => finds(/never sent/, () => newChecker().read(0, [b(1), b(2)])));
  test('finds a changed text', () => finds(/never sent/, () => newChecker().read(0, [{ ...a(1), text: '?' }])));

  test('finds readers that disagree, also after it has forgotten old messages', () => {
    const it = newChecker();
    it.read(0, [a(1), a(2), b(1)]);
    it.forget(1);
    finds(/changed/, () => it.read(1, [b(1)]));
  });

  test('finds a read that ends before an acknowledged message, whether or not another reader saw it', () => {
    const it = newChecker();
    finds(/lost: it ends at 2/, () => it.beginRead()(it.read(0, [a(1), a(2)])));
    it.read(2, [a(3)]);
    finds(/lost: it ends at 2/, () => it.beginRead()(2));
  });

  test('finds that more is gone than was trimmed', () => {
    const it = newChecker();
    it.mayTrim(2);
    finds(/nobody has trimmed/, () => it.gone(2));
  });
});

describe('the checker of a consumer group', () => {
  const job = (index: number, deliveries: number) => ({ index, deliveries });
  const receive = (checker: GroupChecker, index: number, deliveries: number): void =>
    checker.beginReceive()([job(index, deliveries)]);

  /** Job 2 is acknowledged, and job 3 is in its second delivery. */
  function newChecker(): GroupChecker {
    const made = new GroupChecker(3);
    receive(made, 2, 1);
    made.acknowledged(job(2, 1));
    receive(made, 3, 2);
    return made;
  }

  test('accepts answers that overtake each other or are lost', () => {
    const it = new GroupChecker(3);
    const slow = it.beginReceive();
    receive(it, 2, 1);
    receive(it, 1, 2);
    it.acknowledged(job(1, 2));
    slow([job(1, 1)]);
    it.mayBeAcknowledged(2);
    it.forget(3);
    it.handled(job(3, 1));
    it.deadLetter(job(3, 3));
    it.finish(3);
  });

  test('finds a delivery that two consumers got', () => finds(/two consumers/, () => receive(newChecker(), 3, 2)));
  test('finds a delivery too many', () => finds(/delivery 25 of at most 24/, () => receive(newChecker(), 3, 25)));
  test('finds a failure too many', () => {
    const it = newChecker();
    for (const deliveries of [1, 2, 3]) it.beginRelease(job(3, deliveries))();
    finds(/failure 4 of 3/, it.beginRelease(job(3, 4)));
  });
  test('accepts the number of a delivery again after a stop has given the job back', () => {
    const it = newChecker();
    it.givenBack(job(3, 2));
    receive(it, 3, 2);
  });
  test('finds a dead letter whose last delivery was shared and silent', () => {
    const it = newChecker();
    it.beginReceive()([job(3, 3), job(4, 3)]);
    it.beginRelease(job(4, 3));
    it.deadLetter(job(4, 3));
    finds(/another job may have caused/, () => it.deadLetter(job(3, 3)));
  });
  test('finds a forgotten acknowledgement', () =>
    finds(/after it was acknowledged/, () => receive(newChecker(), 2, 2)));
  test('finds a forgotten delivery', () => finds(/came after delivery 2/, () => receive(newChecker(), 3, 1)));
  test('finds jobs out of order', () =>
    finds(/first delivered after job 5/, () => newChecker().beginReceive()([job(5, 1), job(4, 1)])));
  test('finds a stale acknowledgement that was accepted', () =>
    finds(/a later one/, () => newChecker().acknowledged(job(3, 1))));
  test('finds an acknowledged job that becomes a dead letter', () =>
    finds(/is a dead letter now/, () => newChecker().deadLetter(job(2, 3))));
  test('finds a dead letter that never ran', () =>
    finds(/no handler has seen/, () => newChecker().deadLetter(job(4, 3))));
  test('finds an early dead letter', () => finds(/after 2 deliveries/, () => newChecker().deadLetter(job(3, 2))));

  test('finds a skipped job, also among the jobs that it may forget', () => {
    const it = newChecker();
    it.forget(2);
    finds(/job 1: lost/, () => it.finish(2));
  });
});
