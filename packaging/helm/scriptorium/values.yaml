# No image is published: build packaging/docker/Dockerfile, and push it to your registry.
image: ""

# A Secret of your own, with the key `token`. The chart makes none: one that changed with an upgrade would part the servers.
# Empty: RELEASE-token. Give no two releases the same one: whoever has it commands both clusters.
secretName: ""

scribes:
  # To lower it, run `members remove` first.
  count: 3
  storage: 20Gi
  # Empty: the default class.
  storageClassName: ""
  # Scribes on one node fail together. Set it to false only to try the chart on fewer nodes.
  onePerNode: true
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
