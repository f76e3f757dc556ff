#!/usr/bin/env bash
# `X509Certificate.keyUsage` of node:crypto. Node.js 20 gives the extended key usage, as object identifiers. Deno 2.9.6
# gives the plain key usage, as names.
#
# Seen:    node: ["1.3.6.1.5.5.7.3.2"]
#          deno: ["DigitalSignature"]
# Matters: a program that looks there for the purpose clientAuth refuses every good certificate under Deno.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-save --no-audit --no-fund --prefix . "@deno/linux-$(node -p process.arch)-glibc@2.9.6"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=client -keyout tls.key -out tls.crt \
  -addext keyUsage=digitalSignature -addext extendedKeyUsage=clientAuth 2>/dev/null
cat >usage.mjs <<'JS'
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';

console.log(JSON.stringify(new X509Certificate(readFileSync('tls.crt')).keyUsage));
JS
seen="node: $(node usage.mjs)"$'\n'"deno: $(node_modules/@deno/*/deno run --allow-all usage.mjs)"
echo "$seen"
[ "$seen" = $'node: ["1.3.6.1.5.5.7.3.2"]\ndeno: ["DigitalSignature"]' ]
