apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {LEVEL: info}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: extra}
data: {USED: a, UNUSED: a}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {PASSWORD: first}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  minReadySeconds: 0
  template:
    metadata: {labels: {app: web}, annotations: {revision: one}}
    spec:
      securityContext: {fsGroup: 2000}
      initContainers: [{name: init, image: "app:1", command: [date]}]
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: app:1
          command: [hello]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          env: [{name: USED, valueFrom: {configMapKeyRef: {name: extra, key: USED}}}]
          envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]
          volumeMounts: [{name: settings, mountPath: /settings}, {name: login, mountPath: /login}, {name: data, mountPath: /data}]
      volumes:
        - {name: settings, configMap: {name: settings}}
        - {name: login, secret: {secretName: login}}
        - {name: data, persistentVolumeClaim: {claimName: data}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 1
  serviceName: db
  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 32Mi}}}}]
  template:
    metadata: {labels: {app: db}, annotations: {revision: one}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: app:1
          command: [hello]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          env: [{name: USED, valueFrom: {configMapKeyRef: {name: extra, key: USED}}}]
          envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]
          volumeMounts: [{name: settings, mountPath: /settings}, {name: login, mountPath: /login}, {name: data, mountPath: /data}]
      volumes:
        - {name: settings, configMap: {name: settings}}
        - {name: login, secret: {secretName: login}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: logs}
spec:
  template:
    metadata: {labels: {app: logs}, annotations: {revision: one}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: app:1
          command: [hello]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          env: [{name: USED, valueFrom: {configMapKeyRef: {name: extra, key: USED}}}]
          envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]
          volumeMounts: [{name: settings, mountPath: /settings}, {name: login, mountPath: /login}]
      volumes:
        - {name: settings, configMap: {name: settings}}
        - {name: login, secret: {secretName: login}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: seed}
spec:
  backoffLimit: 0
  template:
    metadata: {labels: {app: seed}, annotations: {revision: one}}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: app:1
          command: [date]
          env: [{name: USED, valueFrom: {configMapKeyRef: {name: extra, key: USED}}}]
          envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]
          volumeMounts: [{name: settings, mountPath: /settings}, {name: login, mountPath: /login}]
      volumes:
        - {name: settings, configMap: {name: settings}}
        - {name: login, secret: {secretName: login}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      template:
        metadata: {labels: {app: report}, annotations: {revision: one}}
        spec:
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          containers:
            - name: main
              image: app:1
              command: [date]
              env: [{name: USED, valueFrom: {configMapKeyRef: {name: extra, key: USED}}}]
              envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]
              volumeMounts: [{name: settings, mountPath: /settings}, {name: login, mountPath: /login}]
          volumes:
            - {name: settings, configMap: {name: settings}}
            - {name: login, secret: {secretName: login}}
---
apiVersion: v1
kind: Pod
metadata: {name: shell, annotations: {revision: one}}
spec: {terminationGracePeriodSeconds: 1, containers: [{name: main, image: "app:1", command: [hello]}]}
