# Tests every supported Node.js, and makes the npm package with its four binaries. A version tag publishes that package.
# After a change, run `actionlint`.
name: ci

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # What a user runs on a fresh clone, with the release of uWebSockets.js that SECURITY.md recommends.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    env:
      UWS: ${{ matrix.node == 20 && 'uWebSockets.js#v20.52.0' || 'uWebSockets.js#v20.67.0' }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: ${{ matrix.node }}
      - name: Install the makers' uWebSockets.js, and see that it loads
        run: |
          npm install --ignore-scripts --allow-git=root "github:uNetworking/$UWS"
          node --eval "require('uWebSockets.js')"
      # Where CI is set, a missing tool fails its tests. The job `check` has all tools.
      - run: env -u CI npm test
      - run: env -u CI npm test -- net/links net/tls

  # .ci/run installs packages by their names in Debian 12, and mounts file systems on loop devices.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:20-bookworm
      options: --privileged --init
      # New loop devices appear only in the host's /dev. A volume puts the tests' data on a real file system.
      volumes: ["/dev:/dev", "scratch:/tmp"]
    steps:
      - uses: actions/checkout@v7
        with:
          # The test of a rolling upgrade builds an earlier commit.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      # The checkout belongs to the runner's user. Git would refuse it to root.
      - run: chown -R root:root .
      - run: .ci/run

  binary:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      matrix:
        system: [linux-x64-glibc, linux-x64-musl, linux-arm64-glibc, linux-arm64-musl]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - name: Install Zig, from its makers' Python package
        run: |
          python3 -m venv "$RUNNER_TEMP/zig"
          "$RUNNER_TEMP/zig/bin/pip" install ziglang==0.15.2
      - run: npm run setup -- --to-run
      - run: PYTHON="$RUNNER_TEMP/zig/bin/python" npm run prebuild -- ${{ matrix.system }}
      - uses: actions/upload-artifact@v7
        with:
          name: binary-${{ matrix.system }}
          path: prebuilds
          if-no-files-found: error

  package:
    needs: binary
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - uses: actions/download-artifact@v8
        with:
          pattern: binary-*
          merge-multiple: true
          path: prebuilds
      - run: npm run setup
      # The registry accepts provenance only if the package names the repository in which it was built.
      - run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      # The script `prepack` would replace the four binaries with this machine's.
      - run: node scripts/sbom.mjs && npm pack --ignore-scripts
      - run: TARBALL=$(echo scriptorium-*.tgz) npm test -- e2e/install e2e/package-managers
      - run: npm pack --ignore-scripts --workspace packages/redis
      - run: JOURNAL_TARBALL=$(node scripts/pack-journal.mjs) npm test -- e2e/install-journal
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: scriptorium-*.tgz
          if-no-files-found: error
      - run: npm run docs
      - uses: actions/upload-artifact@v7
        with:
          name: site
          path: dist/site
          if-no-files-found: error

  # Publishes the very tarball that the job `package` has tested. CONTRIBUTING.md says what a maintainer must set up first.
  publish:
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: [test, check, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: npm
    permissions:
      contents: read
      id-token: write # for the provenance statement, and to log in to the registry without a stored token
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: package
      # The file exists only if the tag names the version of the package.
      - run: npm publish "./scriptorium-${GITHUB_REF_NAME#v}.tgz" --provenance --access public
      - run: npm publish "./scriptorium-redis-${GITHUB_REF_NAME#v}.tgz" --provenance --access public
      - run: npm publish "./scriptorium-journal-${GITHUB_REF_NAME#v}.tgz" --provenance --access public
