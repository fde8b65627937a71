apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replica: 2
  template:
    metadata: {labels: {app: web}}
    spec:
      shareProcessNamespace: true
      serviceAccountName: operator
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname}]
      containers:
        - name: main
          lifecycle: {postStart: {exec: {command: [date]}}}
          readinessProbe: {httpGet: {port: missing}}
          resources: {limits: {memory: 1GB, example.com/fpga: 1}}
          volumeMounts:
            - {name: disk, mountPath: /a, subPath: ../b}
            - {name: none, mountPath: /b}
      volumes: [{name: disk, iscsi: {lun: 0}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: web, annotations: {helm.sh/hook: post-install}}
spec: {template: {spec: {containers: [{name: main, image: app}]}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: operator}
roleRef: {kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: operator}]
---
{apiVersion: postgresql.cnpg.io/v1, kind: Cluster, metadata: {name: db}}
---
{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {name: function}}
---
apiVersion: v1
kind: ServiceList
items:
  - {metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
  - {metadata: {name: external}, spec: {type: ExternalName}}
  - {metadata: {name: manual}, spec: {ports: [{port: 80}]}}
  - {metadata: {name: lost}, spec: {selector: {app: other}, ports: [{port: 80}]}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicyList
items:
  - {metadata: {name: deny}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}
  - {metadata: {name: office}, spec: {ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8}}]}]}}
  - {metadata: {name: metrics}, spec: {ingress: [{ports: [{port: 9100}]}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: deny all;
    nginx.ingress.kubernetes.io/rewrite-target: /
spec:
  rules:
    - http:
        paths:
          - {path: "/a`b", backend: {service: {name: web, port: {number: 80}}}}
          - {path: /c, backend: {service: {name: absent, port: {number: 80}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web}
spec:
  parentRefs: [{name: office}]
  rules: [{filters: [{type: ExtensionRef}], backendRefs: [{name: web, port: 80}]}]
