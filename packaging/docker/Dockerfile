# From the root of a checkout: docker build -f packaging/docker/Dockerfile -t scriptorium .
FROM node:24-bookworm AS build
WORKDIR /build
COPY . .
# The image keeps the client for S3, in the version of the lock file.
RUN node scripts/setup.mjs --to-run \
  && npm pkg delete devDependencies.@aws-sdk/client-s3 \
  && npm pkg set 'dependencies.@aws-sdk/client-s3=*' \
  && npm prune --omit=dev --ignore-scripts

FROM node:24-bookworm-slim
WORKDIR /opt/scriptorium
COPY --from=build /build/package.json ./
COPY --from=build /build/node_modules node_modules
COPY --from=build /build/build/Release/scriptorium.node build/Release/
COPY --from=build /build/dist/src dist/src
# The Redis engine. An image that uses it must add a Redis server.
COPY --from=build /build/packages/redis/package.json packages/redis/
COPY --from=build /build/packages/redis/dist packages/redis/dist
# `scriptorium explain` prints from the reference.
COPY --from=build /build/docs/reference docs/reference
# A new Docker volume takes the owner of the directory on which it is mounted.
RUN chmod +x dist/src/cli/main.js \
  && ln -s /opt/scriptorium/dist/src/cli/main.js /usr/local/bin/scriptorium \
  && ln -s /opt/scriptorium node_modules/scriptorium \
  && ln -s /opt/scriptorium/packages/redis/dist/main.js /usr/local/bin/scriptorium-redis \
  && install -d -o 1000 -g 1000 /var/lib/scriptorium
USER 1000:1000
WORKDIR /home/node
EXPOSE 7101 7120 7190
ENTRYPOINT ["scriptorium"]
