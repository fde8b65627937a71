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
          command: [busybox, sh, -c, "echo start >>/work/starts; exec hello"]
          startupProbe:
            exec: {command: [busybox, sh, -c, "echo >>/work/startup; test -e /work/started"]}
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 3600
          livenessProbe:
            exec: {command: [busybox, sh, -c, "touch /work/liveness; ! rm /work/dead"]}
            periodSeconds: 1
            timeoutSeconds: 30
            failureThreshold: 1
          readinessProbe:
            exec: {command: [busybox, test, "!", -e, /work/unready]}
            periodSeconds: 1
            timeoutSeconds: 30
            failureThreshold: 1
          volumeMounts: [{name: work, mountPath: /work}]
        - name: metrics
          image: app:1
          env: [{name: HELLO_ADDR, value: ":9102"}, {name: HELLO_VERSION, value: metrics}]
      volumes: [{name: work, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec:
  selector: {app: app}
  ports: [{name: http, port: 80, targetPort: 8080}, {name: metrics, port: 9102}]
