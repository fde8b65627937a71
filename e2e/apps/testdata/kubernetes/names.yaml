- do: create
  put:
    StatefulSet/db: {spec: {serviceName: db}, pod: {containers: [{ports: [{name: main, containerPort: 8080}]}]}}
    StatefulSet/peer: {spec: {serviceName: peers, replicas: 2}, pod: {}}
    Deployment/web: {pod: {}}
    Pod/named: {pod: {hostname: one, subdomain: sub}}
    Service/db: {spec: {selector: {app: db}, ports: [{name: http, port: 80, targetPort: main}]}}
    Service/peers: {spec: {clusterIP: None, selector: {app: peer}, ports: [{name: http, port: 8080}]}}
    Service/sub: {spec: {clusterIP: None, selector: {app: named}}}
    Service/webs: {spec: {clusterIP: None, selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}}
    Service/web:
      spec:
        type: NodePort
        selector: {app: web}
        ports: [{name: a, port: 80, targetPort: 8080, nodePort: 30001}, {name: b, port: 81, targetPort: 8080, nodePort: 30002}]
  observe:
    a Service has a short name and a named target port: web get db:80
    a Service has a name in other namespaces: client get db.<ns>:80
    a Service has a name that ends in svc: client get db.<ns>.svc:80
    names ignore case: client get DB.<ns>.SVC.cluster.local:80
    a Service has several ports: db-0 get web:81
    a pod reaches itself through its Service: web get web:80
    a node port reaches the pod: client get <node>:30001
    an unknown Service has no name: web absent dns A none.<ns>.svc.cluster.local.
    a member has a name below a Service with a cluster IP: web dns A db-0.db
    a port of a Service with a cluster IP has an SRV record: web dns SRV _http._tcp.db
    a Service has SRV records for all its ports: web dns SRV web.<ns>.svc.cluster.local.
    an unknown port has no SRV record: web absent dns SRV _none._tcp.db.<ns>.svc.cluster.local.
    a headless Service resolves to its pods: web dns A peers
    a member has a name below a headless Service: web dns A peer-1.peers
    an unknown member has no name: web absent dns A peer-2.peers.<ns>.svc.cluster.local.
    a headless Service has an SRV record for each member: web dns SRV _http._tcp.peers
    an SRV record names a pod without a host name by its address: web dns SRV _http._tcp.webs
    a member knows its full name: peer-0 sh hostname -f
    hostname and subdomain name a pod: web dns A one.sub
    a pod's address is a name: web sh observer ask dns A $(hostname -i | tr . -).<ns>.pod.cluster.local.
    a pod's address is a name below its Service: web sh observer ask dns A $(hostname -i | tr . -).web.<ns>.svc.cluster.local.
    a cluster IP has a reverse name: web sh observer ask dns PTR $(observer ask dns A db)
    a member's address has a reverse name: web sh observer ask dns PTR $(observer ask dns A peer-0.peers)

- do: add a pod that is never ready
  unsettled: true
  put:
    Deployment/cold: {pod: {containers: [{readinessProbe: {tcpSocket: {port: 9}}}]}}
    Service/cold: {spec: {selector: {app: cold}, ports: [{port: 8080}]}}
    Service/ready: {spec: {clusterIP: None, selector: {app: cold}, ports: [{port: 8080}]}}
    Service/all: {spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: cold}, ports: [{port: 8080}]}}
  observe:
    a Service without ready pods refuses connections: web absent get cold:8080
    a headless Service omits pods that are not ready: web absent dns A ready.<ns>.svc.cluster.local.
    publishNotReadyAddresses includes them: web dns A all
