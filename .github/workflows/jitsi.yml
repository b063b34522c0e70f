# Tests moves with Jitsi's latest stable packages, because a release of Jitsi can change what Roompin relies on.
# It also fails when the default images are outdated.
name: jitsi
on:
  schedule:
    - cron: "43 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  default-release:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .ci/compatibility/jitsi-default

  jitsi:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/checkout@v7
        with:
          repository: jitsi-contrib/prosody-plugins
          path: target/contrib
          persist-credentials: false
      # The packages are only unpacked, because their installation would configure and start the services.
      - name: Run make test-jitsi
        run: |
          docker run --rm --init --privileged --shm-size 2g --volume "$PWD:/src" --workdir /src \
            docker.io/library/rust:1.100-trixie bash -euc '
              git config --global --add safe.directory /src
              curl --silent --show-error --fail https://download.jitsi.org/jitsi-key.gpg.key >/etc/apt/keyrings/jitsi.asc
              echo "deb [signed-by=/etc/apt/keyrings/jitsi.asc] https://download.jitsi.org stable/" >/etc/apt/sources.list.d/jitsi.list
              apt-get update -qq
              mkdir /tmp/jitsi
              (cd /tmp/jitsi && apt-get download jicofo jitsi-videobridge2 jitsi-meet-web jitsi-meet-web-config jitsi-meet-prosody)
              for package in /tmp/jitsi/*.deb; do echo "$package" && dpkg-deb --extract "$package" /tmp/jitsi; done
              CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 make test-jitsi JITSI=/tmp/jitsi JITSI_CONTRIB=target/contrib'
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: jitsi-logs
          path: target/jitsi/site/**/*.log
