# onceover in an image: docker build -f deploy/docker/Dockerfile -t onceover .
#
# Not root, and nothing written (--read-only works). The configuration is mounted at /etc/onceover; its
# http.listen has to be "[::]:8080" for anybody outside of the container to see it.
ARG NODE_IMAGE=node:26-bookworm-slim

FROM ${NODE_IMAGE} AS packages
WORKDIR /opt/onceover
# For compiling the native add-ons.
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates g++ make python3 \
    libssl-dev zlib1g-dev libzstd-dev libcurl4-openssl-dev liblz4-dev libsasl2-dev libkrb5-dev \
  && rm -rf /var/lib/apt/lists/*
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund \
  # The add-ons are compiled with the image's own Node headers. librdkafka has Kerberos only if it is linked dynamically.
  && export npm_config_nodedir=/usr/local CKJS_LINKING=dynamic \
  && npm rebuild --foreground-scripts @confluentinc/kafka-javascript \
  # A prebuilt add-on without Kerberos is replaced, which takes some minutes.
  && if ! node -e 'assert(require("@confluentinc/kafka-javascript").features.includes("sasl_gssapi"))' 2>/dev/null; then \
    npm_config_build_from_source=true npm rebuild --foreground-scripts @confluentinc/kafka-javascript; \
  fi \
  # "npm run" runs the script although allowScripts does not list the package.
  && (cd node_modules/kerberos && npm_config_build_from_source=true npm run install) \
  # What is only for building or for developers is no part of the program: sources, objects, archives, types, maps.
  && rm -rf node_modules/@confluentinc/kafka-javascript/deps/librdkafka node_modules/effect/src node_modules/effect/ai-docs \
  && find node_modules/@confluentinc/kafka-javascript/build node_modules/kerberos/build -mindepth 2 \
    \( -name '*.a' -o -name '*.h' -o -name '*.o' -o -name '*.d' \) -delete \
  && find node_modules \( -name '*.map' -o -name '*.d.ts' -o -name '*.d.mts' -o -name '*.d.cts' \) -type f -delete

# Few files that start in a quarter of the time (scripts/bundle.ts).
FROM packages AS program
# One folder up, so that npm leaves the packages of the program alone.
RUN npm install --prefix /opt --no-save --ignore-scripts --no-audit --no-fund \
  "rolldown@$(node -p 'require("/opt/onceover/package.json").devDependencies.rolldown')"
COPY scripts ./scripts
COPY src ./src
RUN node scripts/bundle.ts dist/program dist

FROM ${NODE_IMAGE}
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates libatomic1 libcurl4 libgssapi-krb5-2 liblz4-1 libsasl2-2 \
    libsasl2-modules-gssapi-mit libssl3 libstdc++6 libzstd1 tini zlib1g \
  && rm -rf /var/lib/apt/lists/* \
  && mkdir -p /etc/onceover
WORKDIR /opt/onceover
COPY --from=packages /opt/onceover/node_modules ./node_modules
# npm skips an optional package that fails to install, so the build checks that every login has its package.
RUN node -e 'assert(require("@confluentinc/kafka-javascript").features.includes("sasl_gssapi"))' \
  && node -e 'require("kerberos"); require("aws-msk-iam-sasl-signer-js"); require("@aws-sdk/credential-providers")'
COPY package.json ./
COPY bin/onceover ./bin/onceover
COPY src/metrics/page ./dist/metrics/page
# Reports point to this page.
COPY docs/reference/findings.md ./docs/reference/findings.md
COPY --from=program /opt/onceover/dist/program ./dist/program
# For --version, since the build context has no .git: --build-arg COMMIT=$(git rev-parse --short HEAD)
ARG COMMIT=""
# COPY keeps the modes of the clone, whose umask may have closed its files to other users.
RUN echo "$COMMIT" > dist/commit \
  && chmod -R a+rX package.json bin dist docs \
  && chmod 755 bin/onceover && ln -s /opt/onceover/bin/onceover /usr/local/bin/onceover
ENV NODE_ENV=production
# By number, so that runAsNonRoot can be checked.
USER 1000:1000
RUN onceover --version
EXPOSE 8080
# Alive is not caught up: an orchestrator asks /health/ready for that.
# Without an agent, the check ignores HTTP_PROXY.
HEALTHCHECK --interval=15s --timeout=5s --start-period=30s --retries=3 \
  CMD ["node", "-e", "http.get('http://127.0.0.1:8080/health/live', { agent: false }, (r) => process.exit(r.statusCode === 200 ? 0 : 1))"]
# The kernel discards a signal for which process 1 has no handler, and Node has none while it starts. tini passes every signal on.
ENTRYPOINT ["/usr/bin/tini", "-s", "--", "/opt/onceover/bin/onceover"]
CMD ["run", "/etc/onceover/onceover.yaml", "--wait-for-clusters"]
