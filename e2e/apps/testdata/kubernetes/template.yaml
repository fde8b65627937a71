- do: create
  put:
    Deployment/web:
      metadata: {labels: {chart: chart-1}}
      spec:
        minReadySeconds: 0
        template: {metadata: {annotations: {checksum: sum-1}, labels: {track: track-1}}}
      pod:
        initContainers: [{name: init}]
        containers: [{readinessProbe: {httpGet: {port: 8080, path: /probe-1}, periodSeconds: 1, timeoutSeconds: 10}}]

- do: change the workload outside its template
  replace: {chart-1: chart-2, "minReadySeconds: 0": "minReadySeconds: 1"}
  observe: {a change outside the template replaces nothing: web history}

- do: add a Service, a route and a budget
  put:
    Service/web: {spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30010}]}}
    PodDisruptionBudget/web: {spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}
    Ingress/web:
      spec:
        rules:
          - host: <ns>.test
            http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
  observe:
    a new Service reaches the running pod: client get <node>:30010
    a new route reaches the running pod: client get <node>:80 <ns>.test

- do: change an annotation of the template
  replace: {sum-1: sum-2}
  observe: {a changed annotation replaces the pod: web history}

- do: change a label of the template
  replace: {track-1: track-2}
  observe: {a changed label replaces the pod: web history}

- do: change a probe
  replace: {probe-1: probe-2}
  observe: {a changed probe replaces the pod: web history}

- do: scale
  scale: {Deployment/web: 2}

- do: apply again
  observe: {an unchanged manifest without replicas keeps the count: web history}

- do: restart the rollout
  restart: Deployment/web
  observe: {a restarted rollout repeats init containers: init history}

- do: apply again
  observe: {an apply does not undo a restart: web history}

- do: set replicas
  replace: {"minReadySeconds: 1": "replicas: 1"}
  observe: {replicas overrides a scaled count: web history}
