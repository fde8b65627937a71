- do: create
  put:
    Deployment/stable:
      spec: {template: {metadata: {labels: {site: shop}}}}
      pod:
        containers:
          - ports: [{name: main, containerPort: 8080}]
          - {name: proxy, command: [observer, serve, proxy, "8081"]}
    Service/shop: {spec: {selector: {site: shop}, ports: [{port: 80, targetPort: 8081}]}}
  observe:
    a cluster IP can be used directly: stable sh observer ask dns A shop >/tmp/ip; observer ask get $(cat /tmp/ip):80

- do: change the target port and the type
  put:
    Service/shop: {spec: {type: NodePort, selector: {site: shop}, ports: [{port: 80, targetPort: main, nodePort: 30030}]}}
  observe:
    a changed target port applies to running pods: stable get shop:80
    a Service can become a NodePort: client get <node>:30030

- do: add a canary
  put:
    Deployment/canary:
      spec: {template: {metadata: {labels: {site: shop}}}}
      pod: {containers: [{command: [observer, serve, canary, "9090"], ports: [{name: main, containerPort: 9090}]}]}
  observe:
    a Service spans workloads whose named ports differ: client get shop.<ns>:80
    a node port spans workloads: client get <node>:30030

- do: switch to the canary
  put:
    Service/shop: {spec: {type: NodePort, selector: {app: canary}, ports: [{port: 80, targetPort: main, nodePort: 30031}]}}
  observe:
    a Service keeps its address when its selector changes: stable sh observer ask get $(cat /tmp/ip):80
    a changed node port opens: client get <node>:30031
    the former node port closes: client absent get <node>:30030

- do: move the named port in a release that is never ready
  put:
    Deployment/canary:
      pod:
        containers:
          - {name: broken, ports: [{name: main, containerPort: 9191}], readinessProbe: {tcpSocket: {port: main}}}
  unsettled: true
  observe:
    a rollout starts the new pod beside the old one: broken env
    an old pod keeps the number of its named port: client get shop.<ns>:80
    a node port reaches an old pod at its own port: client get <node>:30031

- do: scale to zero
  put: {Deployment/canary: {spec: {replicas: 0}, pod: {containers: [{ports: [{name: main, containerPort: 8080}]}]}}}
  observe:
    a Service without pods keeps its address: stable sh observer ask dns A shop | sort -u - /tmp/ip | wc -l
