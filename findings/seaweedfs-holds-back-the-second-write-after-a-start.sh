#!/usr/bin/env bash
# A new SeaweedFS answers its first S3 write at once, and holds back one of the next until 15 s after its start.
#
# Seen with SeaweedFS 4.18 (`weed server -s3`), for writes of five bytes, one after the other:
#   seconds for each write: 0.230019 13.218590 0.042613 0.094192
# Its log says "wait for volume servers to join back": the master has made one volume, and waits before it makes the others.
# Why it matters: a readiness check that writes once passes, and the first real write then runs into a deadline of 10 s.
#
# Needs micromamba and curl. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
finish() {
  [ -z "${server:-}" ] || kill -9 "$server"
  rm -rf "$folder" /tmp/seaweedfs-*-{1,}930[1-4].sock
}
trap finish EXIT
micromamba create -q -y -p "$folder/programs" -c conda-forge seaweedfs=4.18 >/dev/null
mkdir "$folder/data"
echo '{"identities":[{"name":"anonymous","actions":["Admin","Read","Write","List"]}]}' >"$folder/s3.json"
"$folder/programs/bin/weed" server -s3 -s3.config="$folder/s3.json" -dir="$folder/data" -ip=127.0.0.1 -master.peers=none -s3.port.iceberg=0 \
  -master.volumeSizeLimitMB=256 -volume.max=64 -master.port=9301 -volume.port=9302 -filer.port=9303 -s3.port=9304 >/dev/null 2>&1 &
server=$!
disown
curl -sSf --noproxy '*' --retry 30 --retry-all-errors --retry-delay 1 -X PUT http://127.0.0.1:9304/bucket 2>/dev/null

seconds=()
for write in 1 2 3 4; do
  seconds+=("$(curl -sSf --noproxy '*' -o /dev/null -w '%{time_total}' -X PUT --data-binary hello "http://127.0.0.1:9304/bucket/$write")")
done
echo "seconds for each write: ${seconds[*]}"
echo "${seconds[*]}" | awk '{ exit !($1 < 3 && $2 + $3 + $4 > 5) }' || { echo "this has changed"; exit 1; }
echo "as described"
