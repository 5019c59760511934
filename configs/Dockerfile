# The programs in a container (docs/install.md):
#
#   docker build -f configs/Dockerfile -t gryadka .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --bins --features zookeeper && cd target/release && \
  strip gryadka gryadka-etcd gryadkactl perseus raftkvd

FROM debian:bookworm-slim
COPY --from=build /source/target/release/gryadka /source/target/release/gryadkactl \
  /source/target/release/gryadka-etcd /source/target/release/perseus \
  /source/target/release/raftkvd /usr/bin/
# Data of nodes, and the paths that a deployment file has.
WORKDIR /var/lib/gryadka
RUN useradd --system --home-dir /var/lib/gryadka gryadka && chown gryadka .
USER gryadka
VOLUME /var/lib/gryadka
ENTRYPOINT ["/usr/bin/gryadka"]
