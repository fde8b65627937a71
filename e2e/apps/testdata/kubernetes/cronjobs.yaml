- do: create
  put:
    CronJob/often:
      spec: {schedule: "@every 1m", concurrencyPolicy: Forbid}
      pod: {restartPolicy: Never, containers: [{env: [{name: APP_VERSION, value: version-1}]}]}
    CronJob/nightly: {spec: {schedule: "@midnight", suspend: true}, pod: {restartPolicy: Never}}
  unsettled: true
  observe: {a CronJob runs at an interval: often env}

- do: change the template
  replace: {version-1: version-2}
  unsettled: true
  hold: 5s
  observe: {a changed CronJob keeps its current run: often env}
