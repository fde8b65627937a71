apiVersion: apps/v1
kind: Deployment
metadata: {name: web-TRACK}
spec:
  selector: {matchLabels: {app: web, track: TRACK}}
  template:
    metadata: {labels: {app: web, track: TRACK}}
    spec:
      containers:
        - name: main
          image: app:1
          env: [{name: HELLO_VERSION, value: TRACK}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
