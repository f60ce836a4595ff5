# A node in a container. Nodes find each other by multicast, so it needs the network of a Linux host:
#
#     docker build -f docs/install/Dockerfile -t ffp2p .
#     docker run --rm -it --init --stop-timeout 30 --network host -v ffp2p:/work ffp2p join
#
# --init lets Ctrl-C reach every command, and a node needs up to 15 s to hand over its work.
FROM rust:1.100-trixie AS build
WORKDIR /source
COPY . .
RUN cargo install --path . --locked --root /ffp2p

FROM debian:trixie-slim
# The download of the pretrained network needs the certificates, which the slim image lacks.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
COPY --from=build /ffp2p/bin/ffp2p /usr/local/bin/ffp2p
RUN useradd --create-home --uid 1000 ffp2p && install -d -o ffp2p /work
USER ffp2p
WORKDIR /work
ENV XDG_STATE_HOME=/work/state XDG_CACHE_HOME=/work/cache
ENTRYPOINT ["ffp2p"]
CMD ["join"]
