// Command bench runs Drover's benchmarks. Each is a subcommand:
//
//	agent     startup time and idle resource usage of a single node, and its memory per task
//	node      memory, the start of replicas and a pool volume, compared with Kubernetes, Nomad and ext4
//	network   the pod network, compared with direct connections
//	ingress   the reverse proxy, compared with nginx and Traefik
//	deploy    the first response of a new job and a rolling update, compared with plain containerd; a changed line,
//	          compared with Docker Compose
//	scaling   the response to a load step, waking from zero, and the cost of collecting usage
//	storage   PostgreSQL on pool volumes: throughput, a move and a failover; backups, compared with plain restic
//	services  the cost of simulated nodes that watch the services
//	failover  failed and slow requests when a node dies, and the time until its work runs elsewhere
//	sched     the scheduler alone, in this process: CPU time per placement
//	c1m       a million allocations on five thousand simulated nodes
//	blocked   the overhead of jobs that cannot be placed
//	growth    the cost of ten times the jobs, variables or allocations on a node
//	ui        the web UI's largest queries, and the cost of open tabs
//	api       job registrations and reads per second
//
// Each prints a MACHINE {…} line that describes the host, then one line per result,
//
//	BENCH {"bench":"agent","figure":"start","value":0.42,"unit":"s","bound":1,"sense":"max","holds":true}
//
// and finally a table. In the JSON, "figure" names the result and "bound" is its target. A value is the median of the
// runs. A missed target is printed as MISSED and does not change the exit code, because it depends on the host. The
// exit code is 1 only if the benchmark cannot run or a result is wrong, as with lost data or failed requests.
//
// The servers are processes of the real binary that sync their logs to a real disk. Large numbers of nodes are
// simulated (see package fleet).
package main
