// Package workload is the program that every task of the soak test runs. It reports the task's release, environment and
// rendered files over HTTP, so that the test can check a cluster without trusting its API.
//
// It starts no goroutines and opens no sockets: e2e/soak/workload runs it as a process, and agent/agenttest runs it as
// a task of the fake driver. It is configured by environment variables:
//
//	ROLE     "server" serves requests; "sidecar" only runs; "once" writes alloc/data/prepared and exits;
//	         "init" appends the task's name to alloc/data/order and exits; "exit" only exits
//	LISTEN   further ports on which to serve requests, such as "web=:8080 admin=127.0.0.1:8081"
//	GRPC     if set, the service for which its ports also answer the gRPC health protocol
//	RELEASE  reported in the Status
//	BROKEN   "crash" exits with 1 at startup; "check" never passes its health check
//	WARM_UP  how long the health check fails after startup
//	PREPARED if set, the server exits unless a task with the role "once" ran before it
//	DATA     directory in which records are stored
//	WAL      if set, a directory in which each record is stored first
//	SYNC     if set, each record is synced before it is acknowledged
//	SECRET   reported in the Status
package workload
