- do: create
  put:
    Deployment/web: {pod: {containers: [{envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: db}}]}]}}
    ConfigMap/settings: {data: {APP_LEVEL: info}}
    Secret/db: {stringData: {APP_PASSWORD: password}}
    Service/web: {spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}

- do: apply only a changed Service
  omit: [Deployment/web, ConfigMap/settings, Secret/db]
  put: {Service/web: {spec: {selector: {app: web}, ports: [{port: 81, targetPort: 8080}]}}}
  observe: {a Service is changed alone: "web get web:81"}

- do: apply only a new Service
  omit: [Service/web]
  put: {Service/alias: {spec: {selector: {app: web}, ports: [{port: 8080}]}}}
  observe: {a Service is added alone: "web get alias:8080"}

- do: apply only a new Ingress
  omit: [Service/alias]
  put:
    Ingress/web:
      spec:
        rules:
          - host: <ns>.test
            http: {paths: [{path: /a, pathType: Exact, backend: {service: {name: web, port: {number: 81}}}}]}
  observe:
    an Ingress is added alone: client get <node>:80/a <ns>.test
    an exact path has no children: client absent get <node>:80/a/b <ns>.test

- do: apply only a Job that uses the Secret
  omit: [Ingress/web]
  put: {Job/backup: {pod: {containers: [{envFrom: [{secretRef: {name: db}}]}]}}}
  observe: {a new workload finds an earlier Secret: backup history}

- do: apply only a Job that uses the ConfigMap
  omit: [Job/backup]
  put: {Job/report: {pod: {containers: [{envFrom: [{configMapRef: {name: settings}}]}]}}}
  observe: {a new workload finds an earlier ConfigMap: report history}
