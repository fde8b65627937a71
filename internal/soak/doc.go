// Package soak is a model-based test of a whole cluster. It runs a mix of jobs, and in each round interleaves random
// operations with random faults, heals the faults and checks invariants from outside: by the processes on the machines
// and their responses. Two harnesses implement [Cluster]: e2e/soak with real agents and containers (`make soak`), and
// agent/agenttest in virtual time.
//
// After the faults are healed and the cluster has settled:
//
//	I1  every job has exactly its count of allocations, running the right version and ready
//	I2  the processes on each node are exactly those that the API lists
//	I3  every node's DNS, load balancer and ingress use exactly the ready allocations
//	I4  every rendered template, as the task sees it, has the current values
//	I5  no deployment, drain, stop, volume move or key rotation is in progress
//	I6  `drover health` exits with 0 exactly when I1 to I5 hold
//	I7  no links, mounts, cgroups, directories, goroutines or file descriptors have leaked
//	I11 the wanted number of servers votes, and no machine that was removed and replaced is listed anywhere
//	I12 login tokens work until they are revoked, and keep the expiry that was last acknowledged
//
// At all times:
//
//	I8  voluntary disruptions never take a group below its budget
//	I9  a single-writer volume never has two writers, and acknowledged data is never lost
//	I10 the second namespace never runs more allocations than its quota allows
//	I13 no packet of the pod network crosses the wire unencrypted, and encrypted ones do
//
// The seed fixes which operations and faults happen and when they are due. It does not fix how goroutines and processes
// are scheduled, so a failure may need several runs to recur. The error of [Run] holds the seed and the history.
//
// To extend the model, write one function and add it to the list at the top of its file:
//
//	jobs.go        a job: its file, and what its task must see
//	operations.go  an operation: it calls the API and records what the model now expects
//	faults.go      a fault: it breaks something and returns the function that heals it
//	invariants.go  an invariant of a settled cluster: it returns an error while it does not hold
//	monitors.go    an invariant that holds at all times
//
// Never weaken an invariant to make a seed pass.
package soak
