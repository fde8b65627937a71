apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      containers:
        - name: main
          image: app:1
          env: [{name: HELLO_VERSION, value: app}]
          ports: [PORTS]
          readinessProbe: {tcpSocket: {port: PROBE}, periodSeconds: 1, timeoutSeconds: 10}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec:
  type: TYPE
  selector: {app: app}
  ports: [{port: 80, targetPort: 8080, nodePort: 32081}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: app}
spec:
  rules:
    - host: HOST
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}]}
