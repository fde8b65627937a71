apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Secret, metadata: {name: payments, namespace: shop}, data: {key: c2VzYW1l}}
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}, data: {mode: live}}
