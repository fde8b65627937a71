apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  serviceName: peers
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {fsGroup: 999}
      containers: [{name: db, image: "db:1", volumeMounts: [{name: data, mountPath: /data, subPath: v1}]}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}]
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup}
spec:
  schedule: 30 2 * * *
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 600
      template:
        spec:
          restartPolicy: OnFailure
          containers:
            - name: copy
              image: db:1
              volumeMounts:
                - {name: member, mountPath: /member, readOnly: true}
                - {name: disk, mountPath: /disk}
                - {name: old, mountPath: /old}
                - {name: nas, mountPath: /nas}
          volumes:
            - {name: member, persistentVolumeClaim: {claimName: data-db-0}}
            - {name: disk, persistentVolumeClaim: {claimName: disk}}
            - {name: old, persistentVolumeClaim: {claimName: old}}
            - {name: nas, nfs: {server: 10.0.0.5, path: /backups}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: old}
spec: {volumeName: elsewhere, resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk}
spec: {storageClassName: local, resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: ssd}
spec:
  storageClassName: local
  capacity: {storage: 1Ti}
  local: {path: /mnt/ssd}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: shards, namespace: ops}
spec:
  completions: 5
  parallelism: 2
  completionMode: Indexed
  template: {spec: {restartPolicy: Never, containers: [{name: work, image: "db:1"}]}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: exporter, namespace: ops}
spec:
  template:
    spec:
      hostNetwork: true
      hostPID: true
      containers:
        - name: main
          image: exporter:1
          ports: [{containerPort: 9100}]
          volumeMounts: [{name: root, mountPath: /host, readOnly: true, mountPropagation: HostToContainer}]
      volumes: [{name: root, hostPath: {path: /}}]
