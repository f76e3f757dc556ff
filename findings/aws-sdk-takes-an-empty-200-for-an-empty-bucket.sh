#!/usr/bin/env bash
# The S3 client of the AWS SDK takes any answer with status 200 and no body for success, also from a server that is no store.
#
# Seen with @aws-sdk/client-s3 3.1194.0, against a web server that answers every request so, as the default route of a load
# balancer may:
#   PutObject resolves, ETag: undefined
#   ListObjectsV2 resolves, Contents: undefined, IsTruncated: undefined
#   GetObject of bytes 5-9 resolves, 0 bytes, ContentRange: undefined
# Why it matters: with a wrong endpoint, a backup "succeeds" and stores nothing, and the bucket looks empty: `Contents` is
# undefined for a real empty bucket too. Only the absence of ETag, IsTruncated and ContentRange tells.
#
# Needs node and npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . @aws-sdk/client-s3@3.1194.0
node --no-warnings --input-type=module <<'JS'
import { once } from 'node:events';
import { createServer } from 'node:http';
import { S3 } from '@aws-sdk/client-s3';

const server = createServer((request, answer) => request.resume().on('end', () => answer.end())).listen(0, '127.0.0.1');
await once(server, 'listening');
const s3 = new S3({
  endpoint: `http://127.0.0.1:${server.address().port}`,
  region: 'us-east-1',
  forcePathStyle: true,
  credentials: { accessKeyId: 'id', secretAccessKey: 'key' },
});
const object = { Bucket: 'bucket', Key: 'key' };
try {
  console.log('PutObject resolves, ETag:', (await s3.putObject({ ...object, Body: 'some bytes' })).ETag);
  const { Contents, IsTruncated } = await s3.listObjectsV2({ Bucket: 'bucket' });
  console.log(`ListObjectsV2 resolves, Contents: ${Contents}, IsTruncated: ${IsTruncated}`);
  const { Body, ContentRange } = await s3.getObject({ ...object, Range: 'bytes=5-9' });
  console.log(`GetObject of bytes 5-9 resolves, ${(await Body.transformToByteArray()).length} bytes, ContentRange: ${ContentRange}`);
} catch (error) {
  console.log(`this has changed: ${error.message}`);
  process.exit(1);
}
console.log('as described');
process.exit(0);
JS
