# Runs the merge gate, and checks the dependencies for advisories.
name: ci
on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.ref != 'refs/heads/main' }}

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: make advisories

  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      # The build needs the space.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      # The gate installs the Lua type checker and the tests' Kubernetes control plane with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The tests need Debian's packages, and the privilege to create the sandbox in which `make test` runs.
      - name: Run .ci/run
        run: |
          docker run --rm --init --privileged \
            --volume "$PWD:/src" --workdir /src \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            docker.io/library/rust:1.100-bookworm bash -euc '
              git config --global --add safe.directory /src
              rustup component add clippy rustfmt
              micromamba create --yes --quiet --prefix /opt/tools --channel conda-forge nodejs=26 python=3.15
              mkdir /opt/bin && ln -s /opt/tools/bin/{node,npm,python3} /opt/bin && PATH=/opt/bin:$PATH
              .ci/run'
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs
          path: target/*.log
