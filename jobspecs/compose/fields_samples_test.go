package compose

// keySamples has a line for each converted key of fields.txt that has no section of its own, with a value of the key,
// or with two values in the form <one|other>. "+" adds other keys of the same mapping. A section's header gives the
// text around the mapping, which takes the place of %s: keys of the service a, and after ";" keys of the project.
// A value that starts with "=" is the whole mapping.
const keySamples = `
[Project] ; %s
name <p|q>
[include] ; include: [{%s}]
path <one.yml|three.yml>
env_file one.env + path: one.yml
project_directory sub + path: one.yml
[services] %s
image <x|y>
pull_policy always
platform linux/arm64
entrypoint [x]
command [x]
working_dir /x
user x
group_add [x]
init true
tty true
stdin_open true
read_only true
environment [A=b]
profiles [x]
labels [a=b]
label_file one.env
tmpfs /x
expose [80]
network_mode host
container_name other
links <[b]|["b:x"]>
hostname x
domainname example.com
extra_hosts ["x:192.0.2.1"]
dns 192.0.2.1
dns_opt [rotate]
dns_search example.com
restart always
scale 2
stop_signal SIGINT
stop_grace_period 5s
mem_limit 64m
mem_reservation 64m
cpus 2
cpu_quota 5000
cpu_period 50000 + cpu_quota: 5000
pids_limit 10
shm_size 1m
sysctls [kernel.msgmax=9000]
oom_score_adj 5
privileged true
cap_add [NET_ADMIN]
cap_drop [KILL]
security_opt [no-new-privileges]
pid host
uts host
ipc none
cgroup private
[services.build] build: {%s}
context sub
dockerfile Other
target x
args [A=b]
dockerfile_inline FROM scratch
additional_contexts [a=sub]
extra_hosts ["a=192.0.2.1"]
labels [a=b]
network host
no_cache true
pull true
ssh [default]
[services.build.secrets] build: {secrets: [{%s}]}; secrets: {c: {file: one.env}, d: {file: one.yml}}
source <c|d>
target x + source: c
[services.env_file] env_file: [{%s}]
path <one.env|sub/.env>
required false + path: missing.env
format raw + path: one.env
[services.extends] extends: {%s}
service <b|c>
file two.yml + service: b
[services.volumes] volumes: [{%s}]; volumes: {v: {}, w: {}}
type <volume|tmpfs> + target: /x
source <v|w> + type: volume, target: /x
target </x|/y> + type: volume, source: v
read_only true + type: volume, source: v, target: /x
[services.volumes.bind] volumes: [{type: bind, source: /sys, target: /x, bind: {%s}}]
propagation rslave
[services.volumes.volume] volumes: [{type: volume, source: v, target: /x, volume: {%s}}]; volumes: {v: {}}
subpath x
nocopy true
[services.volumes.tmpfs] volumes: [{type: tmpfs, target: /x, tmpfs: {%s}}]
size 1m
mode 0o700
[services.configs] configs: [{%s}]; configs: {c: {content: x}, d: {content: y}}
source <c|d> + target: /x
target /x + source: c
uid "5" + source: c
gid "5" + source: c
mode 0o400 + source: c
[services.secrets] secrets: [{%s}]; secrets: {c: {file: one.env}, d: {file: one.yml}}
source <c|d> + target: /x
target /x + source: c
uid "5" + source: c
gid "5" + source: c
mode 0o400 + source: c
[services.ports] ports: [{%s}]
target <80|81>
published "81" + target: 80
host_ip 127.0.0.1 + target: 80
protocol udp + target: 80
name x + target: 80
[services.networks] networks: {default: {%s}}
aliases [x]
[services.depends_on] depends_on: {%s}
condition = b: {condition: <service_started|service_healthy>}
required = off: {condition: service_started, required: <true|false>}
[services.healthcheck] healthcheck: {%s}
test x
disable true + test: x
interval 7s + test: x
timeout 7s + test: x
retries 7 + test: x
start_period 70s + test: x
start_interval 2s + test: x, start_period: 70s
[services.logging] logging: {%s}
driver none
options {max-file: "3"}
[services.ulimits] ulimits: {nofile: {%s}}
soft <10|20> + hard: 50
hard <50|60> + soft: 10
[services.devices] devices: [{%s}]
source </dev/x|/dev/y> + target: /dev/x
target </dev/x|/dev/y> + source: /dev/x
permissions r + source: /dev/x, target: /dev/x
[services.gpus] gpus: [{%s}]
driver amd
count 2
device_ids ["0", "1"]
[services.deploy] deploy: {%s}
mode global
replicas 2
labels [a=b]
[services.deploy.resources.limits] deploy: {resources: {limits: {%s}}}
cpus 2
memory 64m
pids 10
[services.deploy.resources.reservations] deploy: {resources: {reservations: {%s}}}
cpus 2
memory 64m
[services.deploy.resources.reservations.devices] deploy: {resources: {reservations: {devices: [{%s}]}}}
capabilities <[tpu]|[gpu]>
driver amd + capabilities: [gpu]
count 2 + capabilities: [gpu]
device_ids ["0", "1"] + capabilities: [gpu]
[services.deploy.placement] deploy: {placement: {%s}}
constraints [node.hostname==x]
max_replicas_per_node 1
[services.deploy.placement.preferences] deploy: {placement: {preferences: [{%s}]}}
spread <node.labels.a|node.labels.b>
[services.deploy.restart_policy] deploy: {restart_policy: {%s}}
condition <any|none>
delay 7s + condition: on-failure
max_attempts 7 + condition: on-failure
window 70m + condition: on-failure, max_attempts: 2
[services.deploy.update_config] deploy: {update_config: {%s}}
parallelism 2
delay 7s
monitor 7s
order start-first
failure_action <pause|rollback>
[networks] networks: [net]; networks: {net: {%s}}
name x
internal true
external true
[networks.external] networks: [net]; networks: {net: {external: {%s}}}
name <x|y>
[volumes] volumes: ["data:/x"]; volumes: {data: {%s}}
name x
external true + name: x
driver other
driver_opts {type: nfs, o: addr=192.0.2.1, device: ":/x"}
[volumes.external] volumes: ["data:/x"]; volumes: {data: {external: {%s}}}
name <x|y>
[secrets] secrets: [s]; secrets: {s: {%s}}
file <one.env|one.yml>
environment <ONE|TWO>
name x + external: true
[secrets.external] secrets: [s]; secrets: {s: {external: {%s}}}
name <x|y>
[configs] configs: [s]; configs: {s: {%s}}
file <one.env|one.yml>
environment <ONE|TWO>
content <x|y>
`
