- do: create
  put:
    Service/db: {spec: {clusterIP: None, selector: {app: db}, ports: [{port: 8080}]}}
    Service/primary: {spec: {selector: {statefulset.kubernetes.io/pod-name: db-0}, ports: [{port: 8080}]}}
    StatefulSet/db:
      spec:
        serviceName: db
        volumeClaimTemplates:
          - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
      pod:
        containers:
          - env: [{name: APP_VERSION, value: version-1}]
            readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
            volumeMounts: [{name: data, mountPath: /app/data}]

- do: scale up
  scale: {StatefulSet/db: 3}
  observe:
    members start in order: db order
    each member has its own volume: db-1 files /app/data
    a Service for one pod reaches no other after scaling: client get primary.<ns>:8080

- do: update
  replace: {version-1: version-2}
  observe:
    members are updated in reverse order: db order
    an update without replicas keeps the count: db-0 dns A db
    a member keeps its volume in an update: db-2 files /app/data

- do: scale down
  scale: {StatefulSet/db: 1}
  observe:
    scaling down removes the last members: db-0 dns A db

- do: scale up again
  scale: {StatefulSet/db: 2}
  observe:
    a member that returns finds its data: db-1 files /app/data

- do: select another pod
  replace: {db-0: db-1}
  observe:
    a Service moves to another member without a restart: client get primary.<ns>:8080
