- do: create
  put:
    Pod/pair:
      pod:
        initContainers:
          - name: step-1
            command: [sh, -c, echo init >/dev/shm/init; echo init >/shared/init; sleep 1; observer once step-1]
            volumeMounts: &shared [{name: shared, mountPath: /shared}]
          - name: step-2
            restartPolicy: Always
            command: [sh, -c, sleep 1; exec observer serve step-2 8082]
            startupProbe: {tcpSocket: {port: 8082}, periodSeconds: 1, failureThreshold: 200}
          - name: step-3
        containers:
          - name: producer
            command: [sh, -c, echo frame >/dev/shm/frame; readlink /proc/self/ns/ipc >/shared/ipc; exec observer serve producer]
            volumeMounts: *shared
          - name: consumer
            command: [observer, serve, consumer, "8081"]
            volumeMounts: *shared
            securityContext:
              {runAsUser: 1000, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        volumes: &volumes [{name: shared, emptyDir: {}}]
    Pod/crash:
      pod:
        initContainers: [{name: crash-init}]
        containers:
          - command:
              - sh
              - -c
              - |
                echo run | tee -a /shared/runs /dev/shm/runs /runs
                [ $(wc -l </shared/runs) = 1 ] && exec observer once crash
                exec observer serve crash
            volumeMounts: *shared
        volumes: *volumes
    Pod/hang:
      pod:
        containers:
          - command: [sh, -c, "mkdir /shared/ran && observer once hang && touch /sick && exec sleep 999; exec observer serve hang"]
            livenessProbe: {exec: {command: [test, "!", -e, /sick]}, periodSeconds: 3, timeoutSeconds: 30, failureThreshold: 1}
            volumeMounts: *shared
        volumes: *volumes
  observe:
    init containers and sidecars start in order: step order
    an emptyDir passes files from an init container: consumer files /shared/init
    containers share localhost: consumer get localhost:8080
    a sidecar keeps running: consumer get localhost:8082
    containers share /dev/shm: consumer files /dev/shm
    /dev/shm has 64 MiB: consumer sh stat -fc '%T %b %S' /dev/shm
    containers share the IPC namespace: consumer sh readlink /proc/self/ns/ipc | sort -u - /shared/ipc | wc -l
    containers do not share processes: producer sh pidof observer | wc -w
    any user can write the termination log: consumer sh echo bye >/dev/termination-log; cat /dev/termination-log
    the root file system can be read-only: consumer sh ! touch /tmp/new 2>&1
    privileges can be dropped: consumer sh grep -E 'CapBnd|NoNewPrivs' /proc/self/status
    a restart keeps an emptyDir and resets the root: crash sh wc -l /shared/runs /runs
    a restart keeps /dev/shm, which no other pod shares: crash files /dev/shm
    a restart does not repeat init containers: crash order
    a failed liveness probe restarts the container: hang sh ls /shared
