- do: create
  put:
    ConfigMap/settings: {data: {app.conf: "a = {{ b }}\n${c}\n", empty: ""}, binaryData: {blob: AP8KgA==}}
    ConfigMap/many:
      data: {
        k0: v, k1: v, k2: v, k3: v, k4: v, k5: v, k6: v, k7: v, k8: v, k9: v, k10: v,
        k11: v, k12: v, k13: v, k14: v, k15: v, k16: v, k17: v, k18: v, k19: v, k20: v, k21: v,
        k22: v, k23: v, k24: v, k25: v, k26: v, k27: v, k28: v, k29: v, k30: v, k31: v, k32: v,
        k33: v, k34: v, k35: v, k36: v, k37: v, k38: v, k39: v, k40: v, k41: v, k42: v, k43: v,
        k44: v, k45: v, k46: v, k47: v, k48: v, k49: v, k50: v, k51: v, k52: v, k53: v, k54: v,
        k55: v, k56: v, k57: v, k58: v, k59: v, k60: v, k61: v, k62: v, k63: v, k64: v, k65: v,
        k66: v, k67: v, k68: v, k69: v, k70: v, k71: v, k72: v, k73: v, k74: v, k75: v, k76: v,
        k77: v, k78: v, k79: v, k80: v, k81: v, k82: v, k83: v, k84: v, k85: v, k86: v, k87: v,
        k88: v, k89: v, k90: v, k91: v, k92: v, k93: v, k94: v, k95: v, k96: v, k97: v, k98: v,
        k99: v, k100: v, k101: v, k102: v, k103: v, k104: v, k105: v, k106: v, k107: v, k108: v, k109: v}
    Secret/tls: {stringData: {key: private, cert: public}}
    Pod/root:
      pod:
        containers:
          - volumeMounts: &mounts
              - {name: config, mountPath: /config}
              - {name: config, mountPath: /app/app.conf, subPath: app.conf}
              - {name: items, mountPath: /items}
              - {name: secret, mountPath: /secret}
              - {name: projected, mountPath: /projected}
              - {name: optional, mountPath: /optional}
              - {name: scratch, mountPath: /scratch}
              - {name: memory, mountPath: /memory}
        volumes: &volumes
          - {name: config, configMap: {name: settings}}
          - {name: items, configMap: {name: settings, items: [{key: app.conf, path: bin/run, mode: 0700}]}}
          - {name: secret, secret: {secretName: tls, defaultMode: 0400}}
          - {name: optional, secret: {secretName: missing, optional: true}}
          - {name: scratch, emptyDir: {}}
          - {name: memory, emptyDir: {medium: Memory}}
          - name: projected
            projected:
              sources:
                - secret: {name: tls, items: [{key: cert, path: tls/cert}]}
                - configMap: {name: settings, items: [{key: blob, path: blob}]}
                - downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}
    Pod/group:
      pod: {securityContext: {fsGroup: 2000}, containers: [{volumeMounts: *mounts}], volumes: *volumes}
    Pod/user:
      pod: {securityContext: {runAsUser: 1000}, containers: [{volumeMounts: *mounts}], volumes: *volumes}
    Pod/member:
      pod:
        securityContext: {runAsUser: 1000, runAsGroup: 1500, fsGroup: 2000, supplementalGroups: [3000]}
        containers: [{volumeMounts: *mounts}]
        volumes: *volumes
    PersistentVolumeClaim/data: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}}
    Pod/store:
      pod:
        securityContext: {runAsUser: 1000, fsGroup: 2000}
        containers: [{volumeMounts: [{name: data, mountPath: /app/data}]}]
        volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  observe:
    a ConfigMap has text, binary and empty files: root files /config
    items have their paths and modes: root files /items
    a subPath keeps the image's other files: root files /app
    a Secret's files have its default mode: root files /secret
    a projected volume combines its sources: root files /projected
    a missing optional Secret is an empty directory: root sh ls /optional | wc -l
    configuration is read-only: root sh ! touch /config/new /secret/new /projected/new 2>&1
    an emptyDir is open to all users: user sh stat -c '%u:%g %a' /scratch
    an emptyDir can be in memory: root sh stat -fc %T /memory
    a ConfigMap's files do not belong to runAsUser: user files /config
    a Secret's files do not belong to runAsUser: user sh stat -Lc '%u:%g %a' /secret/key
    fsGroup owns a Secret's files in a root container: group files /secret
    fsGroup owns a ConfigMap's files: group files /config
    fsGroup makes a private key readable: member files /secret
    fsGroup makes a private item readable: member files /items
    fsGroup owns projected files: member files /projected
    fsGroup owns a subPath: member files /app
    fsGroup owns the directories of configuration: member sh stat -Lc '%n %u:%g' /config /secret /items/bin
    fsGroup owns new files in an emptyDir: member sh touch /scratch/f; stat -c '%u:%g %a' /scratch /scratch/f
    fsGroup owns new files in memory: member sh touch /memory/f; stat -c '%u:%g %a' /memory/f
    fsGroup owns new files in a claim: store files /app/data
    a process has all groups of the pod: member sh id -u; id -g; id -G | xargs -n 1 | sort -u
    runAsUser alone leaves the group at root: user sh id -u; id -g

- do: mount a large ConfigMap
  put:
    Pod/many:
      pod:
        containers: [{volumeMounts: [{name: many, mountPath: /many}]}]
        volumes: [{name: many, configMap: {name: many}}]
  observe:
    a ConfigMap can have over 100 files: many sh cat /many/* | wc -c
