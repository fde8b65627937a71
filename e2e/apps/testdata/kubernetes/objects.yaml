- do: create
  put:
    Deployment/blue: &site
      pod:
        containers:
          - envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: db}}]
          - {name: login, command: [observer, serve, login, "8081"]}
    ConfigMap/settings: &settings {data: {APP_LEVEL: info}}
    Secret/db: &db {stringData: {APP_PASSWORD: password}}
    Service/site: {spec: {selector: {app: blue}, ports: [{name: site, port: 8080}, {name: login, port: 8081}]}}
    Service/public: &public {spec: {type: NodePort, selector: {app: blue}, ports: [{port: 8080, nodePort: 30020}]}}
    Ingress/site:
      spec:
        rules:
          - host: <ns>.test
            http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: site, port: {name: site}}}}]}
    Ingress/admin: &admin
      spec:
        rules:
          - host: <ns>.test
            http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: site, port: {name: login}}}}]}
  observe:
    the longest path wins: client get <node>:80/admin/users <ns>.test
    an unknown host has no route: client absent get <node>:80 unknown.test

- do: leave out an Ingress
  omit: [Ingress/admin]
  observe: {a left-out Ingress keeps guarding its path: "client get <node>:80/admin <ns>.test"}

- do: leave out a Service
  put: {Ingress/admin: *admin}
  omit: [Service/public]
  observe: {a left-out Service keeps its node port: "client get <node>:30020"}

- do: leave out the ConfigMap
  put: {Service/public: *public}
  omit: [ConfigMap/settings]
  observe: {a left-out ConfigMap replaces nothing: blue env}

- do: leave out the Secret
  put: {ConfigMap/settings: *settings}
  omit: [Secret/db]
  observe: {a left-out Secret replaces nothing: blue env}

- do: rename the workload
  put: {Deployment/green: *site, Secret/db: *db}
  omit: [Deployment/blue]
  replace: {"app: blue": "app: green"}
  observe:
    a Service leaves the former workload: client get site.<ns>:8080
    a route leaves the former workload: client get <node>:80 <ns>.test
    a node port leaves the former workload: client get <node>:30020
    a left-out workload keeps running: blue env

- do: prune
  omit: [Ingress/admin, Service/public]
  prune: true
  observe:
    a pruned workload stops: blue history
    a pruned route falls back to a shorter path: client get <node>:80/admin <ns>.test
    a pruned node port is closed: client absent get <node>:30020
    a pruned Service has no name: client absent dns A public.<ns>.svc.cluster.local.
