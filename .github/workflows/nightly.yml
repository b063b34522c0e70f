# Runs the tests that the merge gate leaves out, every night and before a release.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      # The build needs the space, and the kubelet deletes images when the disk is nearly full.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet
      # With micromamba, the tests download their Kubernetes control plane instead of compiling it. The stage `fronts`
      # gets Traefik in the same way.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The cluster in deploy/e2e/cluster needs cgroup v1, and hosted runners have only v2. k3s includes what the scenarios
      # need: an ingress controller, load balancers and NetworkPolicies.
      - name: Start k3s
        shell: bash
        env:
          INSTALL_K3S_VERSION: v1.34.3+k3s1
        run: |
          curl --silent --show-error --fail --location https://get.k3s.io | sh -s - --kubelet-arg max-pods=150
          sudo k3s kubectl --namespace kube-system wait --for create --timeout 5m deployment/traefik
          sudo k3s kubectl --namespace kube-system rollout status --timeout 5m deployment/traefik
      # The tests need Debian's packages (Ubuntu ships browsers as snaps), and root to create namespaces and boot systemd.
      # A `container:` job cannot use the host's network, where k3s is. Debian 12's kubectl is too old, so k3s provides it.
      # The scenario node_drain is skipped because it needs a second node, and the stage containers because it needs cgroup v1.
      - name: Run make nightly
        run: |
          docker run --rm --init --privileged --network host --shm-size 2g --tmpfs /run:exec \
            --volume "$PWD:/src" --workdir /src \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            --volume /usr/local/bin/k3s:/usr/local/bin/k3s:ro \
            --volume /usr/local/bin/k3s:/usr/local/bin/kubectl:ro \
            --volume /run/k3s/containerd:/run/k3s/containerd \
            --volume /etc/rancher/k3s/k3s.yaml:/k3s.yaml:ro \
            --env E2E_KUBECONFIG=/k3s.yaml --env LOAD_IMAGE='k3s ctr images import' --env ARGS='--skip node_drain' \
            docker.io/library/rust:1.100-bookworm bash -euc '
              git config --global --add safe.directory /src
              # k3s unpacks itself on first use and reports that on stderr, which the tests would treat as a warning.
              kubectl version --client
              CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 make nightly SKIP=containers'
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: nightly-logs
          path: |
            target/*.log
            target/tmp/*.log
