http:
  routers:
    nas:
      rule: Host(`nas.example.com`)
  middlewares:
    sso:
      basicAuth:
        usersFile: users
    geo:
      plugin:
        geoblock: {}
