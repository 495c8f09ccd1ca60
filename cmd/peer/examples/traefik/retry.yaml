# A request that cannot connect goes to the next instance. Traefik repeats none that it has sent.
http:
  middlewares:
    retry:
      retry:
        attempts: 24           # a dead instance may come up again: with p2c, in two of three attempts
