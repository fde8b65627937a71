- do: create
  put:
    ConfigMap/settings: {data: {APP_LEVEL: level-1}}
    Secret/db: {stringData: {APP_PASSWORD: password-1}}
    Job/seed:
      metadata: {labels: {chart: chart-1}}
      spec: {template: {metadata: {annotations: {checksum: sum-1}}}}
      pod: {containers: [{envFrom: &sources [{configMapRef: {name: settings}}, {secretRef: {name: db}}]}]}
    Job/indexed:
      spec: {completions: 2, parallelism: 1, completionMode: Indexed}
      pod: {containers: [{command: [sh, -c, observer once part-$JOB_COMPLETION_INDEX-$(hostname)]}]}
    Job/failing:
      spec: {backoffLimit: 1}
      pod: {containers: [{command: [sh, -c, observer once failing; exit 1], envFrom: *sources}]}
    Job/pair:
      spec: {backoffLimit: 0}
      pod:
        containers:
          - {name: quitter, command: [sh, -c, sleep 1; exit 1]}
          - {name: survivor, command: [sh, -c, sleep 8; observer once survivor]}
    Job/later: {spec: {suspend: true}, pod: {}}
  observe:
    a Job runs once: seed history
    an indexed Job runs each index: part order
    a failed Job is retried in a new pod: failing history
    a failed container does not end the others: survivor history

- do: change the ConfigMap and a label
  replace: {level-1: level-2, chart-1: chart-2}
  hold: 5s
  observe:
    a changed ConfigMap repeats no finished Job: seed history
    a changed ConfigMap repeats no failed Job: failing history

- do: change the template, and resume a Job
  replace: {sum-1: sum-2, "suspend: true": "suspend: false"}
  observe:
    a changed template repeats a Job with the current values: seed history
    a suspended Job runs when it is resumed: later history

- do: add a long Job
  put:
    Job/long: {spec: {backoffLimit: 0}, pod: {containers: [{command: [observer, serve, long], envFrom: *sources}]}}
  unsettled: true
  observe: {a new Job runs alone: long env}

- do: change the Secret and the ConfigMap
  replace: {password-1: password-2, level-2: level-3}
  unsettled: true
  hold: 10s
  observe:
    a changed Secret repeats no finished Job: seed history
    changed values interrupt no running Job: long env

- do: prune the long Job
  omit: [Job/long]
  prune: true
  observe: {pruning ends a running Job: long history}
