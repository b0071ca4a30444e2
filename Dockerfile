# Debian and not Alpine: the native packages ship prebuilt binaries for glibc only.
FROM node:26-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
# .dockerignore lists the files that this copies.
COPY . .
RUN npm run build

# Without scripts: `postprepare` would look for the compiler, and the native packages need no build.
FROM node:26-slim AS packages
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --omit=dev --ignore-scripts

# No identity is in the image: each container makes or takes its own slot under the data root.
FROM node:26-slim
ENV NODE_ENV=production RAFT_P2P_DATA_ROOT=/data
# glibc otherwise keeps a heap for each thread, which costs a node about 12 MiB.
ENV MALLOC_ARENA_MAX=1
WORKDIR /app
COPY --from=packages /app/node_modules node_modules
# workerd is an optional peer dependency, which npm need not install.
COPY --from=build /app/node_modules/workerd node_modules/workerd
COPY --from=build /app/node_modules/@cloudflare node_modules/@cloudflare
COPY --from=build /app/dist dist
COPY package.json LICENSE ./
COPY examples/files examples/files
RUN ln -s /app/dist/node/raft-p2p.cjs /usr/local/bin/raft-p2p \
  && ln -s /app/examples/files/files.js /usr/local/bin/files \
  && install -d -o node -g node /data /backups
USER node
VOLUME /data
# 7780 is S3, which listens only with `--s3`.
EXPOSE 7700 7780
STOPSIGNAL SIGTERM
# Healthy means: this node knows a leader and has caught up.
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 CMD ["raft-p2p", "ready", "--timeout", "3s"]
ENTRYPOINT ["raft-p2p"]
# Without a topic it ends and says how to give one: a topic in the image would be known to everybody.
CMD ["join", "--listen", "0.0.0.0:7700", "--log", "json"]
