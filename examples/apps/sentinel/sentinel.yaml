# Three Redis servers, each with a Sentinel. Clients query sentinel:26379 for the address of the primary "main". Redis
# and Sentinel record a failover in their configuration files, so those are in the volume.
#
#   drover var put secrets/sentinel password="$PASSWORD"
#   drover apply -f sentinel.yaml --wait

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sentinel
spec:
  replicas: 3
  serviceName: sentinel-peers
  podManagementPolicy: Parallel # any member may be the primary that the others wait for
  selector:
    matchLabels: {app: sentinel}
  template:
    metadata:
      labels: {app: sentinel}
    spec:
      initContainers:
        - name: configure
          image: redis:7
          command:
            - sh
            - -ec
            - |
              [ ! -s sentinel.conf ] || exit 0
              self=$(hostname).sentinel-peers first=sentinel-0.sentinel-peers

              cat >redis.conf <<END
              requirepass $REDISCLI_AUTH
              masterauth $REDISCLI_AUTH
              appendonly yes
              appendfsync always
              min-replicas-to-write 1
              repl-diskless-sync-delay 0
              repl-timeout 15
              replica-announce-ip $self
              END
              [ $self = $first ] || echo "replicaof $first 6379" >>redis.conf

              cat >sentinel.conf <<END
              requirepass $REDISCLI_AUTH
              sentinel resolve-hostnames yes
              sentinel announce-hostnames yes
              sentinel announce-ip $self
              sentinel monitor main $first 6379 2
              sentinel auth-pass main $REDISCLI_AUTH
              sentinel down-after-milliseconds main 5000
              sentinel failover-timeout main 10000
              END
              sync redis.conf sentinel.conf
          env: &password
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: sentinel, key: password}
          volumeMounts: &data
            - {name: data, mountPath: /data}
      containers:
        - name: redis
          image: redis:7
          args: [redis-server, /data/redis.conf]
          env: *password
          volumeMounts: *data
          readinessProbe: # a primary with a replica, or a replica with a primary
            exec:
              command: [sh, -c, "redis-cli info replication | grep -qE 'state=online|master_link_status:up'"]
            periodSeconds: 5
            timeoutSeconds: 5
        - name: sentinel
          image: redis:7
          args: [redis-server, /data/sentinel.conf, --sentinel]
          volumeMounts: *data
          readinessProbe:
            tcpSocket: {port: 26379}
            periodSeconds: 5
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 256Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: sentinel-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: sentinel}
  ports:
    - port: 6379
---
apiVersion: v1
kind: Service
metadata:
  name: sentinel
spec:
  selector: {app: sentinel}
  ports:
    - port: 26379
