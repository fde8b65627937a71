// Package workload is the program that every task of the soak test runs. It reports what the task sees (its release,
// its environment, its rendered files) over HTTP, so that the test can judge a cluster without trusting its API.
//
// It starts no goroutine and opens no socket: e2e/soak/workload runs it as a process, agent/agenttest as a task of the
// fake driver. The environment configures it:
//
//	ROLE     server answers requests; sidecar only runs; once writes alloc/data/prepared and exits
//	RELEASE  reported in the Status
//	BROKEN   crash exits with 1 at start; check never passes its health check
//	WARM_UP  how long the health check fails after a start
//	PREPARED if set, the server exits unless a task with the role once ran before it
//	DATA     directory in which it stores records
//	SECRET   reported in the Status
package workload
