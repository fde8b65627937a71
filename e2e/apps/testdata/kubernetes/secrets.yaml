- do: create
  put:
    Secret/db: {stringData: {old-key: password-1}}
    ConfigMap/settings: {data: {level: level-1, unused: unused-1}}
    Service/web: {spec: {selector: {app: web}, ports: [{port: 8080}]}}
    Deployment/web:
      spec: {template: {metadata: {annotations: {checksum: sum-1}}}}
      pod:
        initContainers:
          - name: configure
            command: [sh, -c, echo $APP_PASSWORD >/app/conf/password; observer once configure]
            env: &env [{name: APP_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: old-key}}}]
            volumeMounts: &mounts [{name: conf, mountPath: /app/conf}]
        containers:
          - env: [{name: APP_LEVEL, valueFrom: {configMapKeyRef: {name: settings, key: level}}}]
            volumeMounts: *mounts
        volumes: [{name: conf, emptyDir: {}}]
    Service/api: {spec: {selector: {app: api}, ports: [{port: 8080}]}}
    Deployment/api:
      spec: {progressDeadlineSeconds: 600, template: {metadata: {annotations: {checksum: sum-1}}}}
      pod:
        containers:
          - command: [sh, -c, exec observer serve api]
            env: *env
            readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}

- do: change unused keys
  put: {Secret/db: {stringData: {old-key: password-1, other: unused}}}
  replace: {unused-1: unused-2}
  hold: 8s
  observe:
    an unused key of a Secret restarts nothing: api history
    an unused key of a ConfigMap restarts nothing: web history

- do: rotate the Secret with a checksum
  replace: {password-1: password-2, sum-1: sum-2}
  observe:
    a rotated Secret arrives through an init container: web files /app/conf
    a Secret and its checksum replace a pod only once: api history

- do: rotate the Secret alone
  replace: {password-2: password-3}
  reloads: {Secret/db: [Deployment/web, Deployment/api]}
  observe: {a changed Secret acts like a restarted rollout: web files /app/conf}

- do: change the ConfigMap
  replace: {level-1: level-2}
  reloads: {ConfigMap/settings: [Deployment/web]}
  observe: {a changed ConfigMap acts like a restarted rollout: web env}

- do: rename the key in a release that is never ready
  replace: {old-key: new-key, serve api: serve broken 9090, "Seconds: 600": "Seconds: 10"}
  unsettled: true
  hold: 20s
  observe:
    the old pod serves after its key was renamed: client get api.<ns>:8080
    a pod keeps running after the progress deadline: broken env

- do: repair the release
  replace: {serve broken 9090: serve repaired, "DeadlineSeconds: 10": "DeadlineSeconds: 600"}
  observe: {a release replaces a stuck one: "client get api.<ns>:8080"}
