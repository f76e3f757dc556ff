# No image is published: build packaging/docker/Dockerfile, and push it to your registry.
image: ""

# A Secret of your own, with the key `token`. The chart makes none: one that changed with an upgrade would part the servers.
# Empty: RELEASE-token. Give no two releases the same one: whoever has it commands both clusters.
secretName: ""
# While you change the secret: true, with the old secret under the key `previous-token`. See docs/operating/certificates.md.
hasPreviousToken: false

zones:
  # Spread scribes, and workers, evenly over the zones of the nodes.
  spread: false
  # Tell each server its zone. Needs Kubernetes 1.35, which gives a pod the zone label of its node.
  label: false
  # With `label`: the zone in which the leader should be.
  leader: ""

# Durable Streams over HTTPS, at the workers' Service.
http:
  # 0: off.
  port: 0
  # A Secret with the key `tokens.json`, made by `scriptorium token add`.
  tokensSecretName: ""
  # A TLS Secret for the name by which clients reach the Service. Empty: each worker's own certificate.
  certificateSecretName: ""

archive:
  # s3://BUCKET/PREFIX. Empty: none.
  url: ""
  # A Secret whose keys become variables of the workers, such as AWS_ACCESS_KEY_ID.
  credentialsSecretName: ""
  # A Secret with the key `archive.key`, made by `scriptorium archive key`. Empty: nothing is encrypted.
  keySecretName: ""

scribes:
  # To lower it, run `members remove` first.
  count: 3
  storage: 20Gi
  # Empty: the default class.
  storageClassName: ""
  # Scribes on one node fail together. Set it to false only to try the chart on fewer nodes.
  onePerNode: true
  # Once the cluster has formed, add --never-form: blank volumes then never become a new, empty cluster.
  extraArgs: []
  resources:
    requests: { cpu: 500m, memory: 512Mi }

workers:
  count: 2
  # A module in the image, scriptorium/logs for named logs, or empty for the key-value store.
  machine: scriptorium/logs
  extraArgs: []
  resources:
    requests: { cpu: "1", memory: 1Gi }
