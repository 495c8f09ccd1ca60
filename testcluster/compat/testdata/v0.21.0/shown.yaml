name: a
bind: 127.0.0.1:7946
advertise: ""
http:
  addr: 127.0.0.1:7980
  socket: auto
  token_file: ""
  allowed_hosts: []
  insecure: false
  pprof: false
  lock_waiters: 1000
  read_waiters: 10000
  tls:
    cert_file: ""
    key_file: ""
    client_ca_file: ""
join: []
cluster: peer
data_dir: ""
encrypt_file: ""
gossip_insecure: false
forget_after: 72h0m0s
key_grace: 72h0m0s
alone_after: 0s
ephemeral: false
redis:
  url: ""
  username: ""
  password_file: ""
  sentinel_password_file: ""
  prefix: "peer:"
  majority_of: 0
  allow_two_holders: false
  wait_replicas: 0
  quiet_after_start: 0s
  tls:
    ca_file: ""
    cert_file: ""
    key_file: ""
    server_name: ""
  history: "true"
tags: {}
services:
- id: ""
  name: a
  port: 1
  addr: 192.0.2.1
  tags:
  - x
  weight: 3
  meta:
    k: v
  check:
    http: ""
    tcp: ""
    grpc: ""
    ttl: 5s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
  checks: []
  local: false
- id: ""
  name: b
  port: 2
  addr: ""
  tags: []
  weight: null
  meta: {}
  check:
    http: http://127.0.0.1:2/
    tcp: ""
    grpc: ""
    ttl: 0s
    interval: 4s
    timeout: 2s
    rise: 1
    fall: 4
  checks: []
  local: false
- id: ""
  name: c
  port: 3
  addr: ""
  tags: []
  weight: null
  meta: {}
  check:
    http: ""
    tcp: 127.0.0.1:3
    grpc: ""
    ttl: 0s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
  checks: []
  local: false
- id: ""
  name: d
  port: 4
  addr: ""
  tags: []
  weight: null
  meta: {}
  check:
    http: ""
    tcp: ""
    grpc: 127.0.0.1:4
    ttl: 0s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
  checks: []
  local: false
- id: e-2
  name: e
  port: 5
  addr: ""
  tags: []
  weight: null
  meta: {}
  checks:
  - http: ""
    tcp: ""
    grpc: ""
    ttl: 6s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
  - http: ""
    tcp: 127.0.0.1:5
    grpc: ""
    ttl: 0s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
  local: true
- id: ""
  name: f
  port: 6
  addr: ""
  tags: []
  weight: null
  meta: {}
  checks:
  - http: https://127.0.0.1:6/
    tcp: ""
    grpc: ""
    ttl: 0s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
    method: HEAD
    disable_redirects: true
    tls_skip_verify: true
  - http: ""
    tcp: ""
    grpc: 127.0.0.1:6
    ttl: 0s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
    grpc_use_tls: true
    tls_server_name: f.example
    ca_file: /sample
  local: false
- id: ""
  name: g
  port: 7
  addr: ""
  tags: []
  weight: null
  meta: {}
  check:
    http: ""
    tcp: ""
    grpc: ""
    ttl: 7s
    interval: 0s
    timeout: 0s
    rise: 0
    fall: 0
    id: alive
    name: Alive
    notes: a note
    status: passing
    expire_after: 1h0m0s
  checks: []
  local: false
zone_tag: ""
dns:
  addr: ""
  domain: peer
  insecure: false
  a_record_limit: 0
consul:
  addr: ""
  insecure: false
metrics:
  addr: ""
log:
  level: info
  format: text
ready:
  require_redis: false
access:
  operator_group: ""
  user_group: ""
