# Publishes a tag such as v0.2.0 as a signed release: an APT repository, archives, the image, the Helm chart, install.yaml,
# software bills of materials and the manual's site. `make test-release` runs this workflow locally.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    # Binaries that are linked against Debian 12's glibc also run on newer systems.
    container: docker.io/library/rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
      - run: .ci/packaging/check-version "$GITHUB_REF_NAME"
      - run: .ci/packaging/set-repository --check "$GITHUB_REPOSITORY"
      - run: make dist
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.machine }}
          path: target/package
          if-no-files-found: error

  gate:
    uses: ./.github/workflows/ci.yml

  tests:
    uses: ./.github/workflows/nightly.yml

  publish:
    needs: [package, gate, tests]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
      # Cosign signs with this workflow's identity. Only APT needs a stored key.
      id-token: write
    env:
      GH_TOKEN: ${{ github.token }}
      IMAGE: ghcr.io/${{ github.repository }}
      CHARTS: ghcr.io/${{ github.repository_owner }}/charts
    steps:
      # Anything that runs in this job can sign a release, so it is pinned by hash. Helm's hash is in the Makefile.
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: target/package
          merge-multiple: true
      # Without `version`, the action uses the runner's Buildx and downloads only BuildKit.
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
        with:
          driver-opts: image=moby/buildkit:v0.33.1@sha256:cec9f139f45e93c5c69c60f8b07cfad9f43f4ef6b6a6cd917527fea5ff2e3dea
      # Helm and Cosign use Docker's credentials too.
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # The action contains the hash of the Cosign version that it installs by default.
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - run: make publish TAG="$GITHUB_REF_NAME"
        env:
          APT_SIGNING_KEY: ${{ secrets.APT_SIGNING_KEY }}
