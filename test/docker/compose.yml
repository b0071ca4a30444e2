# The test's own image name, so that it neither replaces nor removes an image `raft-p2p`.
services:
  node:
    image: ${COMPOSE_PROJECT_NAME}
    # `up --wait` gives up at the first verdict "unhealthy", which a busy machine would cause.
    healthcheck: { timeout: 30s, retries: 10 }
