# What takes too long for every change. After a change, run `actionlint`.
name: weekly

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        script:
          - mutants
          - soak -- --minutes 10
          - e2e -- fleet
          - e2e -- manual
          - e2e -- node-upgrade
          - e2e -- pods
          - e2e -- own-machine
          - e2e -- upgrade
    container:
      image: node:20-bookworm
      options: --privileged --init
      # New loop devices appear only in the host's /dev. A volume puts the tests' data on a real file system.
      volumes: ["/dev:/dev", "scratch:/tmp"]
    steps:
      - uses: actions/checkout@v7
        with:
          # `upgrade` builds an earlier commit.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - uses: azure/setup-helm@v4
      # The checkout belongs to the runner's user. Git would refuse it to root.
      - run: chown -R root:root .
      - run: apt-get update && apt-get install -y --no-install-recommends nftables openssh-server
      - shell: bash
        run: |
          source .ci/tools
          npm run ${{ matrix.script }}
