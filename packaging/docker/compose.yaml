# Three nodes with named logs, on one machine. See docs/guides/containers.md.
name: scriptorium

x-node: &node
  image: scriptorium
  command:
    - node
    - --dir=/var/lib/scriptorium
    - --peers=node-0:7101,node-1:7101,node-2:7101
    - --secret-file=/run/secrets/token
    - --admin=0.0.0.0:7190
    - --machine=scriptorium/logs
  restart: unless-stopped
  # The last node to stop takes a snapshot, for up to 25 s.
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  secrets: [token]
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - "https.get('https://127.0.0.1:7190/readyz', { rejectUnauthorized: false }, (r) => process.exit(r.statusCode === 200 ? 0 : 1))"
    interval: 10s
    start_period: 1m

services:
  node-0:
    <<: *node
    hostname: node-0
    volumes: ["node-0:/var/lib/scriptorium"]
  node-1:
    <<: *node
    hostname: node-1
    volumes: ["node-1:/var/lib/scriptorium"]
  node-2:
    <<: *node
    hostname: node-2
    volumes: ["node-2:/var/lib/scriptorium"]

volumes:
  node-0:
  node-1:
  node-2:

secrets:
  token:
    file: ${SCRIPTORIUM_TOKEN_FILE:?name the file with the secret}
