# One image for the controller and the nodes:
#
#   docker build -f docker/Dockerfile --build-arg KV_COMMIT="$(git rev-parse HEAD)" -t kvstore .

FROM swift:6.3-bookworm AS builder
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends \
        libsqlite3-dev liblmdb-dev liblua5.1-0-dev lua-cjson-dev lua-bitop-dev pkg-config \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
# Downloads the tested versions of the dependencies in a layer that rarely changes; they stay in SwiftPM's own cache.
COPY Package.swift ./
COPY Sources/Packaging/resolve Sources/Packaging/dependencies.txt Sources/Packaging/
RUN Sources/Packaging/resolve && rm -rf .build
# What was compiled lives outside the image: after a change only what it touches is compiled again.
COPY Sources Sources
COPY Tests Tests
# The build context has no .git, so the commit for `kv --version` is passed in.
ARG KV_COMMIT
RUN --mount=type=cache,id=kvstore-build,target=/build,sharing=locked \
    flags=$(Sources/Packaging/release-flags) \
    && SWIFT_DETERMINISTIC_HASHING=1 swift build --product kv --scratch-path /build $flags \
    && mkdir /result && Sources/Packaging/strip /build/release/kv /result/kv

FROM debian:bookworm-slim
RUN apt-get update -qq \
    && DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends libsqlite3-0 liblmdb0 openssl \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 kv \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /data --shell /usr/sbin/nologin kv \
    && install -d -o kv -g kv -m 0700 /data /security \
        /security-of/controller /security-of/worker1 /security-of/worker2 /security-of/worker3 /security-of/worker4
COPY --from=builder /result/kv /usr/local/bin/kv
# Lua and its libraries are linked statically, so their licences must accompany the binary.
COPY --from=builder /usr/share/doc/liblua5.1-0-dev/copyright /usr/share/doc/kvstore/lua.copyright
COPY --from=builder /usr/share/doc/lua-cjson-dev/copyright /usr/share/doc/kvstore/lua-cjson.copyright
COPY --from=builder /usr/share/doc/lua-bitop-dev/copyright /usr/share/doc/kvstore/lua-bitop.copyright
COPY configs/docker.json /etc/kv/cluster.json
# A single node. It starts only with KV_ALLOW_INSECURE_NETWORK=true, because it has no TLS or tokens.
COPY docker/single.json /etc/kv/single.json
USER 10001:10001
WORKDIR /data
# A new named volume takes owner and mode of this folder, and of /security. docker-compose.secure.yml fills each process's
# security volume through /security-of.
VOLUME /data
# Ports of the example configuration: controller; nodes for clients; nodes for each other.
EXPOSE 8000 8001-8004 9001-9004
# Which process of the example runs here is known to whoever starts it, and so is its port.
ENV HEALTH_URL=http://127.0.0.1:8000
HEALTHCHECK --interval=5s --timeout=3s --start-period=15s --retries=3 CMD kv health --url "$HEALTH_URL"
ENTRYPOINT ["/usr/local/bin/kv"]
CMD ["controller", "--config", "/etc/kv/cluster.json"]
