# Traefik in front of all services of the cluster, each at a host name of its own. The
# agent answers Consul's API: peer agent --consul 127.0.0.1:8500
entryPoints:
  web:
    address: 127.0.0.1:8000
    http:
      middlewares: [retry@file]

serversTransport:
  forwardingTimeouts:
    dialTimeout: 1s            # by default a request waits 30 s for a host without power
    idleConnTimeout: 50ms      # each idle connection to such a host loses a request

providers:
  file:
    filename: retry.yaml
  providersThrottleDuration: 100ms   # by default the second of two quick changes waits for 2 s
  consulCatalog:
    endpoint:
      address: 127.0.0.1:8500
    refreshInterval: 1s        # not watch: true, which stops for many seconds after each restart of the agent
    # strictChecks: [passing]  # also drops instances with a warning, even the last one; see README.md
    exposedByDefault: true     # false: only services with the tag traefik.enable=true
    defaultRule: "Host(`{{ .Name }}.localhost`)"
