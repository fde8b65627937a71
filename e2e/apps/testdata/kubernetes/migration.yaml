- do: create
  put:
    PersistentVolumeClaim/data: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
    Service/wiki: {spec: {selector: {app: wiki}, ports: [{port: 8080}]}}
    Deployment/wiki:
      spec: {progressDeadlineSeconds: 600, strategy: {type: Recreate}}
      pod:
        terminationGracePeriodSeconds: 20
        containers:
          - command: [sh, -c, observer once migration; sleep 0; exec observer serve wiki]
            env: [{name: APP_VERSION, value: version-1}]
            readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
            lifecycle: {preStop: {exec: {command: [observer, once, hook]}}}
            volumeMounts: [{name: data, mountPath: /app/data}]
        volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]

- do: migrate for longer than the deadline
  replace: {version-1: version-2, sleep 0: sleep 25, "Seconds: 600": "Seconds: 10"}
  observe:
    the old version never starts on migrated data: wiki files /app/data
    a pod that is ready after the deadline serves: client get wiki.<ns>:8080
    a preStop hook runs once: hook history
