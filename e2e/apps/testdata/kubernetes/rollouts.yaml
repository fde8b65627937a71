- do: create
  put:
    Service/web: {spec: {selector: {app: web}, ports: [{port: 8080}]}}
    Deployment/web:
      spec: {replicas: 2}
      pod:
        containers:
          - command: [sh, -c, exec observer serve web 8080]
            readinessProbe: &probe {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
    StatefulSet/db:
      spec: {replicas: 2}
      pod: {containers: [{command: [sh, -c, exec observer serve hostname 8080], readinessProbe: *probe}]}
    DaemonSet/agent:
      spec: {template: {metadata: {annotations: {checksum: sum-1}}}}
      pod: {nodeSelector: {kubernetes.io/hostname: m1}}
  observe: {a DaemonSet runs on the selected node: agent history}

- do: break the Deployment
  replace: {web 8080: broken 9090, sum-1: sum-2}
  unsettled: true
  hold: 5s
  observe:
    a stuck rollout starts only its surge: broken history
    a stuck rollout keeps all old pods: web get web:8080

- do: restore the template, and add a Service
  replace: {broken 9090: web 8080}
  put: {Service/agent: {spec: {selector: {app: agent}, ports: [{port: 8080}]}}}
  observe:
    restoring a template keeps its remaining pods: web history
    only an annotation has replaced a DaemonSet's pod: agent history

- do: break the StatefulSet
  replace: {hostname 8080: stuck-$HOSTNAME 9090}
  unsettled: true
  hold: 10s
  observe:
    a StatefulSet waits for its last member: stuck-db-1 env
    the other members keep running: db-0 env
