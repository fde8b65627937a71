# MariaDB at mariadb:3306, with the user and the database "app".
#
#   drover var put secrets/mariadb password="$PASSWORD"
#   drover apply -f mariadb.yaml --wait

apiVersion: apps/v1
kind: Deployment
metadata:
  name: mariadb
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: mariadb}
  template:
    metadata:
      labels: {app: mariadb}
    spec:
      containers:
        - name: mariadb
          image: mariadb:10.11
          env:
            - {name: MARIADB_RANDOM_ROOT_PASSWORD, value: "1"}
            - {name: MARIADB_DATABASE, value: app}
            - {name: MARIADB_USER, value: app}
            - {name: MARIADB_PASSWORD_FILE, value: /run/secrets/mariadb/password}
          resources:
            limits: {memory: 512Mi}
          readinessProbe:
            tcpSocket: {port: 3306}
            periodSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql}
            - {name: password, mountPath: /run/secrets/mariadb, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: mariadb}
        - name: password
          secret:
            secretName: mariadb
            items: [{key: password, path: password}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: mariadb
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: mariadb
spec:
  selector: {app: mariadb}
  ports:
    - port: 3306
