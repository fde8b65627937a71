apiVersion: apps/v1
kind: StatefulSet
metadata: {name: member}
spec:
  serviceName: peers
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: member}}
  template:
    metadata: {labels: {app: member}}
    spec:
      containers:
        - name: main
          image: app:1
          readinessProbe: {exec: {command: [busybox, cat, /tmp/ready]}, periodSeconds: 2, timeoutSeconds: 10}
          env: [{name: HELLO_VERSION, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec:
  selector: {app: member}
  clusterIP: None
  publishNotReadyAddresses: true
---
apiVersion: v1
kind: Service
metadata: {name: ready}
spec:
  selector: {app: member}
  clusterIP: None
  ports: [{port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: front}
spec:
  selector: {app: member}
  ports: [{port: 80, targetPort: 8080}]
