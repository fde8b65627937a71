apiVersion: v1
kind: ConfigMap
metadata: {name: files}
data: {text: TEXT, empty: "", accent: "e\u0301"}
binaryData: {binary: BINARY}
---
apiVersion: v1
kind: Secret
metadata: {name: files}
stringData: {text: TEXT, empty: ""}
data: {binary: BINARY}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      securityContext: {runAsUser: 1000}
      containers:
        - name: main
          image: app:1
          command: [hello]
          args: [TEXT, "", $(PLAIN), $(FROM_SECRET), $$(PLAIN), $(UNDEFINED), $$$(FROM_SECRET), $(DENORMAL)]
          env:
            - {name: PLAIN, value: TEXT}
            - {name: DENORMAL, value: UNICODE}
            - {name: FROM_CONFIG, valueFrom: {configMapKeyRef: {name: files, key: text}}}
            - {name: FROM_SECRET, valueFrom: {secretKeyRef: {name: files, key: text}}}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: config, mountPath: /etc/text, subPath: text}
            - {name: secret, mountPath: /secrets}
            - {name: secret, mountPath: /etc/binary, subPath: binary}
      volumes:
        - {name: config, configMap: {name: files}}
        - {name: secret, secret: {secretName: files}}
