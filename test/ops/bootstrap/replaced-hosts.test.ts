/** Tests when a dead voter that a node does not list keeps that node from being ready. A letter is an address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whyHeldBack } from '../../../src/ops/bootstrap/replaced-hosts.ts';

interface Situation {
  /** The node that decides. */
  readonly own: string;
  readonly voters: string;
  /** The list of each running server; null for a server without a list. A voter that is left out is dead. */
  readonly lists: Readonly<Record<string, string | null>>;
  readonly hasAsked?: boolean;
  readonly hasServed?: boolean;
  readonly leads?: boolean;
}

function whyIn({ own, voters, lists, hasAsked = true, hasServed = false, leads = false }: Situation): string | null {
  const answers = Object.entries(lists).map(([address, list]) => ({ address, peers: list?.split('') }));
  return whyHeldBack({
    ownAddress: own,
    listed: [...lists[own]!],
    otherVoters: [...voters.replace(own, '')].map((address) => ({
      scribeId: address,
      storageUuid: address,
      address,
      isAlive: address in lists,
    })),
    lists: hasAsked ? answers.filter(({ address }) => address !== own) : null,
    hasServed,
    leads,
  });
}

const SHRUNK = { own: 'b', voters: 'abcd', lists: { b: 'bcd', c: 'bcd', d: 'bcd' } };
const RELISTED = { own: 'b', voters: 'abc', lists: { b: 'bcd', c: 'bcd' } };
const SUCCESSOR = { own: 'd', voters: 'abcd', lists: { b: 'abc', c: 'bcd', d: 'bcd' } };

const READY: Readonly<Record<string, Situation>> = {
  'while a voter that it lists is down': { own: 'b', voters: 'abc', lists: { b: 'abc', c: 'abc' } },
  'while a voter that it does not list still runs': { ...SHRUNK, lists: { ...SHRUNK.lists, a: 'abcd' } },
  'while the new list has yet to reach another node': { ...SHRUNK, lists: { ...SHRUNK.lists, c: 'abcd' } },
  'while the new list has yet to reach a separate worker': { ...SHRUNK, lists: { ...SHRUNK.lists, w: 'abcd' } },
  'while another server has no list': { ...SHRUNK, lists: { ...SHRUNK.lists, c: null } },
  "while a new node has yet to take the dead voter's place": RELISTED,
  'if its list changes while it serves, before it has asked the others': {
    ...RELISTED,
    hasAsked: false,
    hasServed: true,
  },
  'while it leads and serves, and the cluster has yet to shrink': { ...SHRUNK, hasServed: true, leads: true },
};
for (const [name, situation] of Object.entries(READY))
  test(`a node is ready ${name}`, () => assert.equal(whyIn(situation), null));

const NOT_READY: Readonly<Record<string, readonly [Situation, RegExp]>> = {
  'while the cluster has yet to shrink': [{ ...SHRUNK, hasServed: true }, /at a .* until the leader has removed it$/],
  'after its start, even as the leader, while the cluster has yet to shrink': [{ ...SHRUNK, leads: true }, /at a /],
  'while more voters are gone than new nodes are listed': [
    { own: 'c', voters: 'abcde', lists: { c: 'cdef', d: 'cdef', e: 'cdef' } },
    /until the leader has removed it$/,
  ],
  'while another node still lists the host that it replaces': [SUCCESSOR, /give the new list of peers to b$/],
  'even as the leader, while the host that it replaces counts': [
    { ...SUCCESSOR, hasServed: true, leads: true },
    /to b$/,
  ],
  'after its start, until it has asked the others for their lists': [{ ...RELISTED, hasAsked: false }, /at a /],
};
for (const [name, [situation, reason]] of Object.entries(NOT_READY))
  test(`a node is not ready ${name}`, () => assert.match(whyIn(situation) ?? '', reason));
