/** Tests the canonical JSON encoding of a state machine's settings, and which values it refuses. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decodeSettings,
  encodeSettings,
  isEncodedSettings,
  MAX_SETTINGS_BYTES,
} from '../../src/base/machine-settings.ts';

test('the order of keys and undefined fields do not change the text', () => {
  const text = '{"a":[2,{"x":null,"y":true}],"b":"é"}';
  assert.equal(encodeSettings({ a: [2, { x: null, y: true }], b: 'é' }), text);
  assert.equal(encodeSettings({ b: 'é', c: undefined, a: [2, { y: true, x: null }] }), text);
});

test('empty settings are the same as none', () => {
  for (const none of [undefined, {}, { a: undefined }]) assert.equal(encodeSettings(none), undefined);
  assert.deepEqual(decodeSettings(undefined), {});
});

test('a value that JSON would change is refused with its path', () => {
  const circle: Record<string, unknown> = {};
  circle.self = circle;
  const refused: [unknown, RegExp][] = [
    [{ price: Number.NaN }, /^settings\.price is NaN/],
    [{ list: [1, undefined] }, /^settings\.list\[1\] is undefined/],
    [{ sale: { from: new Date(0) } }, /^settings\.sale\.from is an instance of Date/],
    [{ prices: new Map() }, /^settings\.prices is an instance of Map/],
    [{ big: 1n }, /^settings\.big is a bigint/],
    [{ toJSON: () => ({}) }, /^settings\.toJSON is a function/],
    [circle, /contains itself/],
    [[1], /must be a plain object/],
    [null, /must be a plain object/],
    [process.env, /must be a plain object/],
  ];
  for (const [settings, message] of refused)
    assert.throws(() => encodeSettings(settings), { code: 'BAD_OPTION', message });
});

test('the size limit of settings counts bytes, not characters', () => {
  const room = MAX_SETTINGS_BYTES - '{"a":""}'.length;
  assert.equal(encodeSettings({ a: 'x'.repeat(room) })?.length, MAX_SETTINGS_BYTES);
  assert.throws(() => encodeSettings({ a: `${'x'.repeat(room - 1)}é` }), /at most 16384 bytes/);
});

test('a key named __proto__ stays data', () => {
  const text = '{"__proto__":{"isAdmin":true}}';
  assert.equal(encodeSettings(JSON.parse(text)), text);
  assert.equal(decodeSettings(text).isAdmin, undefined);
});

test('isEncodedSettings accepts only the canonical encoding', () => {
  assert.equal(isEncodedSettings('{"a":1,"b":2}'), true);
  const deep = `{"a":${'['.repeat(5000)}${']'.repeat(5000)}}`;
  for (const other of ['{"b":2,"a":1}', '{ "a":1}', '{}', '[]', '{', '', deep, 7])
    assert.equal(isEncodedSettings(other), false);
});
