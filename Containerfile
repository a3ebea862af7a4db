# The image with txcoordd, txagentd, txadmin and txbench. `make image` builds it, and so does
#     docker build -f Containerfile -t assent .
# BASE is Debian 12 or later. Only the libraries that the programs load get from there into the image.
ARG BASE=docker.io/library/debian:12-slim

FROM ${BASE} AS build
WORKDIR /src
COPY tests/tools/install-deps tests/tools/
RUN export DEBIAN_FRONTEND=noninteractive && apt-get -q update && apt-get -q -y upgrade && \
    apt-get -q -y install --no-install-recommends ca-certificates && tests/tools/install-deps unit
COPY . .
RUN CFLAGS=-g0 make -j"$(nproc)" programs && libtx/packaging/image/collect build/release /image

FROM scratch
COPY --from=build /image /
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Assent" \
      org.opencontainers.image.description="A replicated two-phase-commit coordinator, with its agent and tools" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
ENV PATH=/usr/local/sbin:/usr/local/bin ASSENT_BACKUP_DIR=/var/backups/assent
USER 10001:10001
CMD ["txadmin", "--help"]
