# The programs in a container (docs/etcd/containers.md):
#
#   docker build -f configs/Dockerfile -t gryadka:0.10.0 .
ARG BASE=debian:bookworm-slim

FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# The commit that --version names.
ARG GRYADKA_COMMIT
# With "plain", the programs are slower, but take less than half as long to build.
ARG GRYADKA_BUILD=optimized
# Linking an optimized server takes 2.5 GB of memory for each job.
ARG CARGO_BUILD_JOBS=default
RUN case $GRYADKA_BUILD in \
    plain) cargo build --locked --release --bins --features zookeeper ;; \
    optimized) rustup component add llvm-tools && bin/optimize --zookeeper && \
      mv target/optimized/bin target/release ;; \
    *) echo "GRYADKA_BUILD must be optimized or plain" >&2 && false ;; \
  esac && cd target/release && strip gryadka gryadka-etcd gryadkactl perseus raftkvd

FROM $BASE
# The Helm chart's scripts use curl and jq. Programs that are given no CA file use the system's CAs.
RUN apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates curl jq >/dev/null && \
  rm -r /var/lib/apt/lists/*
COPY --from=build /source/target/release/gryadka /source/target/release/gryadkactl \
  /source/target/release/gryadka-etcd /source/target/release/perseus \
  /source/target/release/raftkvd /usr/bin/
# Data of nodes, and the paths that a deployment file has.
WORKDIR /var/lib/gryadka
RUN groupadd --gid 999 gryadka && \
  useradd --system --uid 999 --gid 999 --home-dir /var/lib/gryadka gryadka && \
  chown gryadka:gryadka . && ln -s /usr/bin/gryadka-etcd /usr/local/bin/etcd
# Kubernetes can verify runAsNonRoot only for a number.
USER 999:999
VOLUME /var/lib/gryadka
# It tries the usual client ports of gryadka and etcd. A large store takes a while to load.
HEALTHCHECK --interval=10s --timeout=10s --start-period=5m CMD \
  for node in ${GRYADKA_ENDPOINTS:-127.0.0.1:8001 127.0.0.1:2379}; do \
    gryadkactl status --no-discovery --endpoints "$node" && exit; \
  done; exit 1
ENTRYPOINT ["/usr/bin/gryadka"]
