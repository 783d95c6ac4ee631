# Builds the Conclave image from source. Run this in the repository root, with BuildKit or Podman:
#
#   docker build -f deploy/Dockerfile --build-arg CONCLAVE_COMMIT="$(git rev-parse HEAD)" -t conclave:0.8.0 .
#
# The user, paths and entry point match those of the image from `cargo xtask dist`.

# Override these to use a registry mirror or to pin digests. The runtime's glibc must not be older than the builder's.
ARG BUILD_IMAGE=docker.io/library/rust:1-bookworm
ARG RUNTIME_IMAGE=gcr.io/distroless/cc-debian12:nonroot

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY . .
# The commit that `conclave --version` shows.
ARG CONCLAVE_COMMIT
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --profile dist --locked --package conclave --bin conclave \
    && install -D --strip target/dist/conclave /out/usr/bin/conclave
# The runtime image has no shell, so its directories are created here.
RUN install -D -m 644 LICENSE /out/usr/share/doc/conclave/LICENSE \
    && install -d -o 65532 -g 65532 -m 700 /out/etc/conclave /out/var/lib/conclave /out/var/lib/conclave-operator \
    && install -d -o 65532 -g 65532 -m 750 /out/var/log/conclave

FROM ${RUNTIME_IMAGE}
COPY --from=build /out/ /
LABEL org.opencontainers.image.title="Conclave" org.opencontainers.image.licenses="Apache-2.0"
USER 65532:65532
ENV PATH=/usr/bin HOME=/var/lib/conclave
WORKDIR /var/lib/conclave
VOLUME /var/lib/conclave
EXPOSE 7400/tcp 7401/tcp 7402/tcp
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/conclave"]
CMD ["--help"]
