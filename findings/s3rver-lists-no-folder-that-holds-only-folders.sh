#!/usr/bin/env bash
# s3rver leaves a folder out of a listing with a delimiter if that folder has no object directly in it.
#
# Seen with s3rver 3.7.1, after storing `deep/log/1` and `flat/1`:
#   GET deep/log/1: 200
#   common prefixes of the bucket: flat/
# S3 returns a common prefix for every key that has the delimiter, so it would list `deep/` too.
# Why it matters: s3rver stands in for S3 in many test setups. A program that finds its data by walking down from the top, as a
# restore does, can write for days without an error, and then finds nothing.
#
# Needs node and npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . s3rver@3.7.1
node --no-warnings --input-type=module <<'JS'
import S3rver from 's3rver';

const options = { address: '127.0.0.1', port: 0, silent: true, directory: 'data', configureBuckets: [{ name: 'bucket' }] };
const { port } = await new S3rver(options).run();
const bucket = `http://127.0.0.1:${port}/bucket`;
for (const key of ['deep/log/1', 'flat/1']) await fetch(`${bucket}/${key}`, { method: 'PUT', body: 'some bytes' });
const { status } = await fetch(`${bucket}/deep/log/1`);
console.log(`GET deep/log/1: ${status}`);
const listing = await (await fetch(`${bucket}?list-type=2&delimiter=/`)).text();
const prefixes = [...listing.matchAll(/<CommonPrefixes><Prefix>(.*?)<\/Prefix>/g)].map(([, prefix]) => prefix).join(' ');
console.log(`common prefixes of the bucket: ${prefixes}`);
const isSame = status === 200 && prefixes === 'flat/';
console.log(isSame ? 'as described' : 'this has changed');
process.exit(isSame ? 0 : 1);
JS
