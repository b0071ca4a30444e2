# The test's own image name, so that it neither replaces nor removes an image `raft-p2p`.
services:
  node:
    image: ${COMPOSE_PROJECT_NAME}
