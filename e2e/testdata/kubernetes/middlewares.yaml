# Traefik's dynamic configuration. The password is correct-horse.
http:
  middlewares:
    staff:
      basicAuth:
        users: ["ann:$5$Qm3xT8vd$wGay2K5NA5nCTO8XBAbN0w2ZNEF46WTYFy19BSO5IYA"]
