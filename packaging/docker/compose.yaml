# Three scribes and two workers with named logs, on one machine. See docs/guides/containers.md.
name: scriptorium

x-server: &server
  image: scriptorium
  restart: unless-stopped
  read_only: true
  secrets: [token]
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - "https.get('https://127.0.0.1:7190/readyz', { rejectUnauthorized: false }, (r) => process.exit(r.statusCode === 200 ? 0 : 1))"
    interval: 10s
    start_period: 1m

x-scribe: &scribe
  <<: *server
  command:
    - scribe
    - --dir=/var/lib/scriptorium
    - --peers=scribe-0:7101,scribe-1:7101,scribe-2:7101
    - --secret-file=/run/secrets/token
    - --admin=0.0.0.0:7190

services:
  scribe-0:
    <<: *scribe
    hostname: scribe-0
    volumes: ["scribe-0:/var/lib/scriptorium"]
  scribe-1:
    <<: *scribe
    hostname: scribe-1
    volumes: ["scribe-1:/var/lib/scriptorium"]
  scribe-2:
    <<: *scribe
    hostname: scribe-2
    volumes: ["scribe-2:/var/lib/scriptorium"]
  worker:
    <<: *server
    command:
      - worker
      - --peers=scribe-0:7101,scribe-1:7101,scribe-2:7101
      - --secret-file=/run/secrets/token
      - --admin=0.0.0.0:7190
      - --machine=scriptorium/logs
    tmpfs: [/tmp]
    deploy:
      replicas: 2

volumes:
  scribe-0:
  scribe-1:
  scribe-2:

secrets:
  token:
    file: ${SCRIPTORIUM_TOKEN_FILE:?name the file with the secret}
