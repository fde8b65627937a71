apiVersion: v1
kind: List
metadata: {resourceVersion: ""}
items:
  - apiVersion: apps/v1
    kind: Deployment
    metadata:
      annotations: {deployment.kubernetes.io/revision: "1"}
      creationTimestamp: "2026-01-01T00:00:00Z"
      generation: 1
      name: web
      namespace: default
    spec:
      progressDeadlineSeconds: 600
      replicas: 1
      revisionHistoryLimit: 10
      selector: {matchLabels: {app: web}}
      strategy: {rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}, type: RollingUpdate}
      template:
        metadata: {creationTimestamp: null, labels: {app: web}}
        spec:
          containers:
            - image: nginx
              imagePullPolicy: Always
              name: main
              resources: {}
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
          dnsPolicy: ClusterFirst
          restartPolicy: Always
          schedulerName: default-scheduler
          securityContext: {}
          terminationGracePeriodSeconds: 30
    status: {replicas: 1}
  - apiVersion: apps/v1
    kind: ReplicaSet
    metadata: {name: web-5d4f, namespace: default, ownerReferences: [{kind: Deployment, name: web}]}
  - apiVersion: v1
    kind: Service
    metadata: {name: kubernetes, namespace: default}
  - apiVersion: v1
    kind: Service
    metadata: {name: web, namespace: default}
    spec:
      clusterIP: 10.96.0.7
      clusterIPs: [10.96.0.7]
      internalTrafficPolicy: Cluster
      ipFamilies: [IPv4]
      ipFamilyPolicy: SingleStack
      ports: [{port: 8080, protocol: TCP, targetPort: 8080}]
      selector: {app: web}
      sessionAffinity: None
      type: ClusterIP
    status: {loadBalancer: {}}
