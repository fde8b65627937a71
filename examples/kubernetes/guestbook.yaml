# Kubernetes manifests of a guestbook: three web servers that keep their entries in Redis (redis.yaml).
# Run these commands in the examples directory:
#
#   drover apply -f kubernetes/ --stack guestbook --prune --wait
#   curl -H 'Host: guestbook.example.com' -d 'Ann was here' http://<node address>/
#
# To see the job files that this runs:
#
#   drover convert -f kubernetes/ -o guestbook-jobs/
apiVersion: apps/v1
kind: Deployment
metadata:
  name: guestbook
spec:
  replicas: 3
  selector:
    matchLabels: {app: guestbook}
  template:
    metadata:
      labels: {app: guestbook}
    spec:
      terminationGracePeriodSeconds: 2 # httpd ignores SIGTERM
      securityContext:
        runAsUser: 65534
      containers:
        - name: web
          image: busybox:1.36
          command: [busybox, httpd, -f, -p, "8080", -h, /www]
          envFrom:
            - secretRef: {name: redis}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - {name: program, mountPath: /www/cgi-bin}
      volumes:
        - name: program
          configMap: {name: guestbook, defaultMode: 0755}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: guestbook
data:
  index.cgi: |
    #!/bin/busybox sh
    # Adds the body of a POST request to the guestbook, and lists all entries.
    entry=$(head -c "${CONTENT_LENGTH:-0}" | tr -cd 'A-Za-z0-9 .,!?')
    reply=$({
      echo "AUTH $REDIS_PASSWORD"
      [ -z "$entry" ] || echo "RPUSH entries '- $entry'"
      printf 'LRANGE entries 0 -1\nQUIT\n'
    } | nc -w 5 redis 6379)

    case $reply in +OK*) ;; *) printf 'Status: 503 Redis is unavailable\r\n' ;; esac
    printf 'Content-Type: text/plain\r\n\r\nServed by %s\n' "$HOSTNAME"
    echo "$reply" | tr -d '\r' | grep '^- '
---
apiVersion: v1
kind: Service
metadata:
  name: guestbook
spec:
  selector: {app: guestbook}
  ports:
    - {port: 80, targetPort: http}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: guestbook
spec:
  rules:
    - host: guestbook.example.com
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: guestbook
                port: {number: 80}
