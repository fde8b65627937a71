apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      initContainers:
        - name: slow
          image: app:1
          command: [busybox, sh, -c, "sleep 2; echo first >>/work/order"]
          volumeMounts: [{name: work, mountPath: /work}]
        - name: sidecar
          image: app:1
          command: [busybox, sh, -c, "sleep 1; echo second >>/work/order; HELLO_ADDR=:81 exec hello"]
          restartPolicy: Always
          startupProbe: {tcpSocket: {port: 81}, periodSeconds: 1, failureThreshold: 120}
          volumeMounts: [{name: work, mountPath: /work}]
        - name: fast
          image: app:1
          command: [busybox, sh, -c, "echo third >>/work/order"]
          volumeMounts: [{name: work, mountPath: /work}]
      containers:
        - name: main
          image: app:1
          command: [busybox, sh, -c, "echo main >>/work/order; exec hello"]
          lifecycle:
            preStop:
              exec: {command: [busybox, sh, -c, "sleep 1; wget -qO- 127.0.0.1:8080 127.0.0.1:81 >>/proc/1/fd/1"]}
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
          volumeMounts: [{name: work, mountPath: /work}]
      volumes: [{name: work, emptyDir: {}}]
