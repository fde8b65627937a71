apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {MODE: production 🐑, LEVEL: info}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: files}
data:
  empty: ""
  run.sh: |
    #!/bin/sh
    echo {{ .x }} ${HOME} $SHOP_SERVICE_PORT_HTTP
binaryData: {logo.png: /wA=}
---
apiVersion: v1
kind: Secret
metadata: {name: db.login}
data: {password: c2VzYW1lLTQ3MTE=}
stringData: {1st.key: sesame-4711}
---
apiVersion: v1
kind: Secret
metadata: {name: pull}
stringData:
  .dockerconfigjson: '{"auths": {"https://ghcr.io": {"username": "u", "password": "sesame-4711"}}}'
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  selector: {app: shop}
  ports: [{name: http, port: 80, targetPort: http}, {name: metrics, port: 9100}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 50%}}
  template:
    metadata: {labels: &labels {app: shop}}
    spec:
      terminationGracePeriodSeconds: 60
      imagePullSecrets: [{name: pull}]
      nodeSelector: {kubernetes.io/arch: amd64, example.com/disk: ssd}
      securityContext: {runAsUser: 1000, runAsGroup: 100, fsGroup: 2000}
      topologySpreadConstraints: [{topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: *labels}}]
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: *labels}}
      initContainers:
        - &init {name: prepare, image: "busybox:1", volumeMounts: [{name: work, mountPath: /work}]}
        - {<<: *init, name: proxy, restartPolicy: Always, securityContext: {capabilities: {add: [NET_ADMIN]}}}
      containers:
        - name: main
          image: ghcr.io/example/shop:2
          args: ["--db=$(URL)", "$$(URL) ${MODE} ${NOMAD_ALLOC_ID}", $(TOKEN)]
          ports: [{name: http, containerPort: 8080}]
          envFrom: [{secretRef: {name: absent}}, {configMapRef: {name: settings}}]
          env:
            - {name: LEVEL, value: debug}
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: db.login, key: password}}}
            - {name: KEY, valueFrom: {secretKeyRef: {name: db.login, key: 1st.key}}}
            - {name: MAYBE, valueFrom: {secretKeyRef: {name: extra, key: k, optional: true}}}
            - {name: URL, value: "db://app:$(PASSWORD)@db"}
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HEAP, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
          resources: {requests: {cpu: 0.25, memory: 500M}, limits: {cpu: 1, memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: no, readOnlyRootFilesystem: true}
          startupProbe: {tcpSocket: {port: http}, failureThreshold: 90}
          readinessProbe: {httpGet: {port: http, path: ready, httpHeaders: [{name: Host, value: shop.test}]}}
          livenessProbe: {exec: {command: [cat, /tmp/alive]}, periodSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          volumeMounts:
            - {name: work, mountPath: /cache, subPath: cache}
            - {name: shm, mountPath: /dev/shm}
            - {name: files, mountPath: /etc/shop}
            - {name: all, mountPath: /etc/info}
      volumes:
        - {name: work}
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
        - {name: files, configMap: {name: files, defaultMode: 0755}}
        - name: all
          projected:
            sources:
              - secret: {name: db.login, items: [{key: password, path: db/password, mode: 256}]}
              - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: shop}
spec:
  scaleTargetRef: {kind: Deployment, name: shop}
  minReplicas: 4
  maxReplicas: 9
  metrics: [{type: Resource, resource: {name: cpu, target: {type: AverageValue, averageValue: 200m}}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec: {selector: {matchExpressions: [{key: app, operator: Exists}]}, minAvailable: 50%}
