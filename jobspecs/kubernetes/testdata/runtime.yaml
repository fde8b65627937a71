apiVersion: v1
kind: Pod
metadata: {name: report}
spec:
  restartPolicy: Never
  securityContext: {fsGroup: 0, fsGroupChangePolicy: OnRootMismatch}
  containers:
    - name: write
      image: app:1
      terminationMessagePath: /tmp/result
      volumeMounts: [{name: shm, mountPath: /dev/shm}]
    - name: send
      image: app:1
      terminationMessagePath: /dev/termination-log
      volumeMounts: [{name: shm, mountPath: /dev/shm}]
  volumes:
    - {name: shm, emptyDir: {medium: Memory, sizeLimit: 1Gi}}
