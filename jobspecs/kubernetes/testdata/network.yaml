apiVersion: v1
kind: PodList
items:
  - {metadata: {name: web, labels: {app: web}}, spec: &spec {containers: [{name: main, image: "app:1"}]}}
  - {metadata: {name: db, labels: {app: db}}, spec: *spec}
  - {metadata: {name: mailer, labels: {app: mailer}}, spec: *spec}
---
apiVersion: v1
kind: ServiceList
items:
  - metadata: {name: web}
    spec: {selector: {app: web}, ports: [{name: http, port: 80}, {port: 9000, appProtocol: kubernetes.io/h2c}]}
  - metadata: {name: public}
    spec:
      type: LoadBalancer
      selector: {app: web}
      ports: [{port: 80}, {port: 443}, {port: 22}, {port: 5000}, {port: 51820, protocol: UDP}]
  - metadata: {name: db}
    spec: {type: NodePort, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, annotations: {nginx.ingress.kubernetes.io/proxy-body-size: 10m}}
spec:
  tls: [{hosts: [shop.example.com], secretName: cert}]
  defaultBackend: &http {service: {name: web, port: {name: http}}}
  rules:
    - host: shop.example.com
      http:
        paths:
          - {path: /api/, pathType: Prefix, backend: {service: {name: web, port: {number: 9000}}}}
          - {path: /api/a, pathType: Exact, backend: *http}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: admin}
spec:
  parentRefs: [{name: office, namespace: gateways}]
  hostnames: ["*.office.test"]
  rules: [{matches: [{method: GET, headers: [{name: X-Team, value: a}]}], backendRefs: [{name: web, port: 80}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  egress: [{}]
  ingress:
    - from: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [mailer, web]}]}}]
      ports: [{port: 5432}]
