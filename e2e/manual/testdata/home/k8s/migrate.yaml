apiVersion: v1
kind: Secret
metadata: {name: migrate}
stringData: {PASSWORD: example}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: migrate
          image: migrate:1
          command: [/bin/sh, -c, 'test -n "$PASSWORD"']
          envFrom: [{secretRef: {name: migrate}}]
