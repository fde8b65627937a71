# The database of guestbook.yaml. It has no volume, so the entries are lost when it is replaced.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
spec:
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
        - name: redis
          image: redis:7
          args: [redis-server, --save, "", --requirepass, $(REDIS_PASSWORD)]
          envFrom:
            - secretRef: {name: redis}
          readinessProbe:
            tcpSocket: {port: 6379}
            periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  selector: {app: redis}
  ports:
    - port: 6379
---
apiVersion: v1
kind: Secret # becomes the variable secrets/redis
metadata:
  name: redis
stringData:
  REDIS_PASSWORD: change-me
