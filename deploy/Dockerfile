# The whole image from its source, with Docker alone: docker build -f deploy/Dockerfile -t ipamd .
# deploy/build-image makes the last stage from programs that were built outside.
FROM rust:1.100.1-slim-bookworm AS files
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install -y --no-install-recommends musl-tools \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
ARG PROFILE=dist
RUN PROFILE="$PROFILE" deploy/build-programs /files/system/usr/bin \
    && install -D -m 644 -t /files/system/licenses LICENSE-* \
    && mkdir /files/data

FROM scratch
LABEL org.opencontainers.image.title="ipamd" \
      org.opencontainers.image.description="IP address management (IPAM) service, replicated with Raft" \
      org.opencontainers.image.licenses="Apache-2.0 OR MIT"
COPY --from=files /files/system/ /
# A new volume takes its owner from here.
COPY --from=files --chown=65532:65532 /files/data/ /data/
USER 65532:65532
ENV IPAMD_DATA_DIR=/data \
    IPAMD_LISTEN=0.0.0.0:7400 \
    IPAMD_PEER_LISTEN=0.0.0.0:7401
VOLUME /data
EXPOSE 7400 7401
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["/usr/bin/ipamd", "health"]
ENTRYPOINT ["/usr/bin/ipamd"]
CMD ["serve"]
