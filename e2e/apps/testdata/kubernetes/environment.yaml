- do: create
  put:
    ConfigMap/first: {data: {A: first, B: first, C: first, TEXT: "a \"b\"\n${c} {{d}} %{e} ü\\n"}}
    ConfigMap/second: {data: {B: second, C: second, dotted.key: dot}}
    Secret/login: {data: {user: YWRh, both: ZGF0YQ==}, stringData: {both: string, odd: "p$(A) ${x}\"'\n#2"}}
    Service/db: {spec: {selector: {app: web}, ports: [{port: 5432, targetPort: 8080}]}}
    Pod/web:
      metadata: {labels: {tier: front}, annotations: {owner: ada}}
      pod:
        hostAliases: [{ip: 192.0.2.7, hostnames: [legacy]}]
        containers:
          - workingDir: /work/new
            command: [observer, serve, web, "8080", $(A), $$(A), $(MISSING)]
            resources: {requests: {cpu: 30m, memory: 32Mi}, limits: {memory: 128Mi}}
            envFrom:
              - configMapRef: {name: first}
              - configMapRef: {name: second}
              - {prefix: S_, secretRef: {name: login}}
            env:
              - {name: C, value: literal}
              - {name: APP_IMAGE, value: pod}
              - {name: EMPTY}
              - {name: EXPANDED, value: $(A)-$(C)-$(LATER)-$$(A)}
              - {name: LATER, valueFrom: {configMapKeyRef: {name: second, key: dotted.key}}}
              - {name: LOGIN, valueFrom: {secretKeyRef: {name: login, key: user}}}
              - {name: URL, value: "db://$(LOGIN)@db"}
              - {name: OPTIONAL, valueFrom: {secretKeyRef: {name: login, key: none, optional: true}}}
              - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
              - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
              - {name: TIER, valueFrom: {fieldRef: {fieldPath: "metadata.labels['tier']"}}}
              - {name: OWNER, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['owner']"}}}
              - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
              - {name: CPU, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}}
              - {name: LINK, value: $(DB_SERVICE_PORT)}
          - name: plain
            args: [observer, serve, plain, "8081"]
            envFrom: [{configMapRef: {name: missing, optional: true}}]
            env: [{name: UNKNOWN, value: "[$(MAYBE)]"}]
  observe:
    a later envFrom overrides an earlier one: web sh echo $A $B
    env overrides envFrom: web sh echo $C
    env overrides the image: web env
    the image's variables are inherited: plain env
    a variable without a value is empty: web sh echo "[${EMPTY-unset}]"
    only earlier variables are expanded: web sh echo "$EXPANDED"
    arguments are expanded: web sh for p in $(pidof observer); do xargs -0 </proc/$p/cmdline; done
    a ConfigMap's key is read: web sh echo $LATER
    a ConfigMap's text stays text: web sh echo "$TEXT"
    a Secret's text stays text: web sh echo "$S_odd"
    a Secret's key is expanded in another variable: web sh echo $URL
    stringData overrides data: web sh echo $S_both
    a missing optional key sets nothing: web sh echo "[${OPTIONAL-unset}]"
    a pod knows its name and namespace: web sh echo $NAME $NAMESPACE $(hostname)
    a pod knows its address: web sh echo $IP $(hostname -i)
    a pod knows its labels and annotations: web sh echo $TIER $OWNER
    a container knows its resources: web sh echo $MEMORY $CPU
    a Service's port is in the environment: web sh echo $LINK
    the working directory is created: web sh pwd
    command replaces the entrypoint: web sh echo ${ENTRYPOINT-none}
    args keep the entrypoint: plain sh echo $ENTRYPOINT
    host aliases resolve: web dns A legacy
    a variable that an absent optional source lacks stays text: plain sh echo "$UNKNOWN"
  differs:
    a variable that an absent optional source lacks stays text:
      value: "[]"
      note: \$\(MAYBE\) is expected in the variable configmaps/missing; otherwise it becomes empty
