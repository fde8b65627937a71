- do: create
  put:
    ConfigMap/settings: &settings {data: {APP_LEVEL: info}}
    Secret/extra: {stringData: {APP_TOKEN: token}}
    Deployment/web:
      spec: {template: {metadata: {annotations: {checksum: sum-1}}}}
      pod: {containers: [{envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: extra, optional: true}}]}]}
    Job/seed: &seed {pod: {}}
    StatefulSet/db: &db
      spec:
        volumeClaimTemplates:
          - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
      pod: {containers: [{volumeMounts: [{name: data, mountPath: /app/data}]}]}

- do: prune the Job and the StatefulSet
  omit: [Job/seed, StatefulSet/db]
  prune: true

- do: add them again
  put: {Job/seed: *seed, StatefulSet/db: *db}
  observe:
    a pruned Job runs again when it returns: seed history
    a pruned StatefulSet finds its data when it returns: db-0 files /app/data

- do: prune a ConfigMap that is in use
  omit: [ConfigMap/settings]
  prune: true
  unsettled: true
  hold: 8s
  observe: {a pod outlives its pruned ConfigMap: web env}

- do: restore the ConfigMap
  put: {ConfigMap/settings: *settings}
  observe: {a restored ConfigMap replaces nothing: web history}

# kubectl prunes last, so a pod of the same apply could still read the Secret.
- do: prune an optional Secret
  omit: [Secret/extra]
  prune: true

- do: change the template
  replace: {sum-1: sum-2}
  prune: true
  differs:
    history of web:
      value: >-
        1 running, 2 starts in 2 pods:
        APP_IMAGE=image APP_LEVEL=info APP_TOKEN=token | APP_IMAGE=image APP_LEVEL=info APP_TOKEN=token
      note: "Secret/extra is not in the input: the job reads the variable secrets/extra if it exists"
