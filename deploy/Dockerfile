# Builds one image that contains both the proxy and the controller:
#     docker build -f deploy/Dockerfile --build-arg ROOMPIN_COMMIT=$(git rev-parse --short HEAD) -t roompin .
# This is the plain build, and needs BuildKit. `make dist` writes a build context with faster binaries.
# The entry point is `roompin-proxy`. The controller's pods set their command to `/usr/local/bin/roompin-controller`.

FROM docker.io/library/rust:1.100-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends build-essential cmake && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# The cache mounts let later builds compile only what changed. Each platform has its own locked cache, so that concurrent builds
# cannot copy each other's binaries. Debug information is stripped because it is most of a binary's size; backtraces still show
# function names.
ARG TARGETPLATFORM
# The commit that `--version` prints. It is optional, and cannot be found out here, because the context has no .git.
ARG ROOMPIN_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=roompin-target-${TARGETPLATFORM},target=/src/target,sharing=locked \
    cargo build --release --locked --package proxy --package controller \
    && mkdir /empty \
    && for program in proxy controller; do \
        strip --strip-debug -o /usr/local/bin/roompin-$program target/release/roompin-$program; done

# The base image has glibc and CA certificates, but no shell or package manager. Releases build only this stage, from binaries
# that `make package` has compiled.
FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /usr/local/bin/roompin-proxy /usr/local/bin/roompin-controller /usr/local/bin/
COPY LICENSE /LICENSE
# A new Docker volume takes its owner from the image, so the proxy can write its configuration and state to volumes here.
COPY --chown=65532:65532 --from=build /empty /etc/roompin
COPY --chown=65532:65532 --from=build /empty /var/lib/roompin
# The pins survive the replacement of a container, and a read-only root file system.
VOLUME /var/lib/roompin
USER 65532:65532
# Client traffic, health checks and metrics (of both programs), and replication between proxies.
EXPOSE 8080 9090 7946
ENTRYPOINT ["/usr/local/bin/roompin-proxy"]
CMD ["run", "--config", "/etc/roompin/roompin.yaml"]
