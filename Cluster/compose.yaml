# Three nodes on one machine, to try Holdfast out. Docs/Operations/Containers.md explains it.
#
#   docker compose -f Cluster/compose.yaml up --wait
name: holdfast

x-settings: &settings
  HOLDFAST_JOIN: node1,node2,node3
  HOLDFAST_SECRET_FILE: /run/holdfast/secret
  # For commands that you run inside the container.
  HOLDFAST_LOCAL: /var/lib/holdfast

x-node: &node
  image: holdfast:local
  depends_on:
    secret:
      condition: service_completed_successfully
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, holdfast, cluster, status, --timeout, "5"]
    interval: 10s
    timeout: 10s
    start_period: 15m

services:
  # Makes the cluster's secret at the first start. At this path, a new volume gets the image's user as its owner.
  secret:
    image: holdfast:local
    entrypoint: [sh, -c, "test -s /var/lib/holdfast/secret || holdfast node secret /var/lib/holdfast/secret"]
    network_mode: none
    volumes: ["secret:/var/lib/holdfast"]
  node1:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ADVERTISE: node1
    ports: ["127.0.0.1:7001:7001"]
    volumes: ["node1:/var/lib/holdfast", "secret:/run/holdfast:ro"]
  node2:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ADVERTISE: node2
    ports: ["127.0.0.1:7002:7001"]
    volumes: ["node2:/var/lib/holdfast", "secret:/run/holdfast:ro"]
  node3:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ADVERTISE: node3
    ports: ["127.0.0.1:7003:7001"]
    volumes: ["node3:/var/lib/holdfast", "secret:/run/holdfast:ro"]

volumes:
  secret: {}
  node1: {}
  node2: {}
  node3: {}
