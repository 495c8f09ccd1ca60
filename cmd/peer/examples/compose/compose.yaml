# Redis, three agents and a small application. README.md beside this file says what to try.
name: peer

x-agent: &agent
  build:
    context: ../../../..
    dockerfile: cmd/peer/packaging/Dockerfile
  depends_on:
    key: {condition: service_completed_successfully}
    redis: {condition: service_started}
  restart: unless-stopped

x-settings: &settings
  PEER_JOIN: a,b,c
  PEER_ENCRYPT_FILE: /run/secrets/peer/gossip.key
  PEER_REDIS_URL: redis://redis

x-app-image: &app-image
  context: ../../../..
  dockerfile: cmd/peer/examples/compose/Dockerfile

services:
  redis:
    image: redis:8
    command: [redis-server, --appendonly, "yes", --protected-mode, "no"]
    volumes: ["redis:/data"]
    restart: unless-stopped

  # Makes the gossip key at the first start.
  key:
    build: *app-image
    command: [sh, -c, "test -e gossip.key || peer keygen -o gossip.key"]
    working_dir: /var/lib/peer
    volumes: ["key:/var/lib/peer"]

  # Each agent has a lasting name and a volume of its own. A container that is made anew then keeps
  # its services and its drain.
  a:
    <<: *agent
    environment:
      <<: *settings
      PEER_NAME: a
      PEER_HTTP_SOCKET: /run/peer/a.sock
    # For the page. The other containers of this project can now use this agent without a token, so
    # publish the port on loopback only.
    command: [agent, --http=0.0.0.0:7980, --http-insecure]
    ports: ["127.0.0.1:7980:7980"]
    volumes: ["data-a:/var/lib/peer", "sockets:/run/peer", "key:/run/secrets/peer:ro"]
  b:
    <<: *agent
    environment:
      <<: *settings
      PEER_NAME: b
      PEER_HTTP_SOCKET: /run/peer/b.sock
    volumes: ["data-b:/var/lib/peer", "sockets:/run/peer", "key:/run/secrets/peer:ro"]
  c:
    <<: *agent
    environment:
      <<: *settings
      PEER_NAME: c
      PEER_HTTP_SOCKET: /run/peer/c.sock
    volumes: ["data-c:/var/lib/peer", "sockets:/run/peer", "key:/run/secrets/peer:ro"]

  app:
    build: *app-image
    deploy: {replicas: 3}
    # This order holds for a stop too, so the application ends while its agent still runs.
    depends_on: [a, b, c]
    # Time for the leader to finish and release its lock.
    stop_grace_period: 40s
    volumes: ["sockets:/run/peer"]
    restart: unless-stopped

volumes: {redis: {}, key: {}, sockets: {}, data-a: {}, data-b: {}, data-c: {}}
