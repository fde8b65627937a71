apiVersion: apps/v1
kind: Deployment
metadata: {name: user-UID}
spec:
  selector: {matchLabels: {app: user-UID}}
  template:
    metadata: {labels: {app: user-UID}}
    spec:
      securityContext: {runAsUser: UID, runAsGroup: UID, fsGroup: 3000}
      containers:
        - name: main
          image: app:1
          volumeMounts:
            - {name: store, mountPath: /all}
            - {name: store, mountPath: /part, subPath: SUBPATH}
      volumes: [{name: store, persistentVolumeClaim: {claimName: store}}]
