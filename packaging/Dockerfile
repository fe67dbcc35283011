# From the root of a checkout: docker build -f packaging/Dockerfile -t quorate:0.11.0 .
FROM node:26-slim AS build
WORKDIR /source
COPY . .
# `npm ci` compiles the package.
RUN npm ci && npm pack --ignore-scripts && npm install --global --prefix /installed ./quorate-*.tgz
# A backup needs this optional package for a pod's role.
RUN npm install --global --prefix /installed @aws-sdk/credential-providers@3

FROM node:26-slim
COPY --from=build /installed /usr/local
# Any user id works, even without a name. That user or its group must own the volume.
RUN install -d -m 0770 -o node -g 0 /var/lib/quorate
# A number, because Kubernetes cannot tell that a name is not root.
USER 1000
ENV QUORATE_DATA_DIR=/var/lib/quorate QUORATE_FOUNDING=all
# These keep a busy member small.
ENV NODE_OPTIONS=--max-semi-space-size=8 MALLOC_ARENA_MAX=2 MALLOC_TRIM_THRESHOLD_=1048576
VOLUME /var/lib/quorate
EXPOSE 2379 2380
ENTRYPOINT ["quorate"]
CMD ["serve", "--listen-client-urls=http://0.0.0.0:2379"]
