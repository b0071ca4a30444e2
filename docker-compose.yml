# docker compose up
# One service, no special first container: three containers found a cluster, and each has a slot of its own in one volume.
services:
  node: &node
    build: .
    image: raft-p2p
    command: ["join", "--listen", "0.0.0.0:7700", "--s3", "0.0.0.0:7780", "--dht", "private", "--log", "json"]
    environment:
      # Given on several hosts, they form one cluster. A file keeps the secret out of `docker inspect`.
      RAFT_P2P_TOPIC: ${RAFT_P2P_TOPIC:-}
      RAFT_P2P_TOPIC_FILE: ${RAFT_P2P_TOPIC_FILE:-}
      # Without either, the first container makes a random topic here and the others read it.
      RAFT_P2P_DEFAULT_TOPIC_FILE: /data/topic
      # `RAFT_P2P_FUNCTIONS=false` in `.env` runs none.
      RAFT_P2P_FUNCTIONS: ${RAFT_P2P_FUNCTIONS:-true}
      # After `raft-p2p leave` the container idles, so that `restart` does not bring it back as a new member.
      RAFT_P2P_STAY_LEFT: "true"
      # With the service's name, hints are commands for the host: `docker compose exec node raft-p2p ...`.
      RAFT_P2P_COMPOSE_SERVICE: node
    deploy:
      # `up` starts this many, and stops those beyond it: a larger cluster writes its number into `.env`.
      replicas: ${RAFT_P2P_NODES:-3}
    ports:
      - "127.0.0.1:7700-7709:7700"
      # S3. A request needs the keys of a user: `docker compose exec node raft-p2p bucket access` makes them.
      - "127.0.0.1:7780-7789:7780"
      # The apps that were deployed with --public, without authentication. docs/guide/docker.md shows how to deploy one.
      - "127.0.0.1:7790-7799:7790"
    volumes:
      - data:/data
      # `RAFT_P2P_BACKUPS=/mnt/disk/backups` in `.env` takes a folder of the host, which user 1000 must own.
      - ${RAFT_P2P_BACKUPS:-backups}:/backups
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    read_only: true
    tmpfs: [/tmp]
    ulimits:
      nofile: 20000
    # Not `on-failure`: that does not start the containers after a reboot.
    restart: unless-stopped
    stop_grace_period: 10s

  # docker compose --profile files up
  # The file store (examples/files/README.md) has its own state machine, so it is a cluster of its own.
  files:
    <<: *node
    profiles: [files]
    image: raft-p2p-files
    entrypoint: ["sh", "-c"]
    # The first command makes the topic file if there is none.
    command: ["raft-p2p join --print-config >/dev/null && RAFT_P2P_TOPIC=$$(cat /data/topic) exec files join"]
    environment:
      RAFT_P2P_DEFAULT_TOPIC_FILE: /data/topic
      RAFT_P2P_LISTEN: 0.0.0.0:7700
      RAFT_P2P_DHT: private
    deploy:
      replicas: 5
    ports: []
    # `files join` exits after `leave`.
    restart: on-failure
    volumes:
      - files:/data

# One volume for all: each container takes a slot of its own in it, and takes it again after `down` and `up`.
volumes:
  data:
  backups:
  files:
