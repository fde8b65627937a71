// Package soak is a model-based test of a cluster that runs a mix of jobs. Each round interleaves random operations
// with random faults, heals the faults, and checks invariants using the processes on the machines and their responses.
// e2e/soak implements [Cluster] with real agents and containers (`make soak`), and agent/agenttest in virtual time.
//
// After the faults are healed and the cluster has converged:
//
//	I1  every job has exactly its count of allocations, running the right version and ready, or stays stopped
//	I2  the processes on each node are exactly those that the API lists
//	I27 the counts of allocations and tasks in the metrics, summed over all agents, agree with the processes
//	I3  every node's DNS, load balancer and ingress use exactly the ready allocations
//	I4  every rendered template, as the task sees it, has the current values
//	I5  no deployment, drain, stop, volume move or key rotation is in progress
//	I6  `drover health` exits with 0 exactly when I1 to I5 hold
//	I7  no links, mounts, cgroups, directories, goroutines or file descriptors have leaked
//	I40 only a fault makes a backup fail or partial; none is damaged, and the next one is complete
//	I41 at the end, new machines restore all that was acknowledged before a backup; I46: a busy database is intact
//	I11 the desired number of servers are voters, and no removed machine is listed anywhere
//	I12 login tokens work until they are revoked, and keep the expiry that was last acknowledged
//	I25 the workload identities of running tasks work, also those that expire, and those of stopped ones do not
//	I23 the CSI volume is claimed, attached and mounted only where its writer runs, and has all acknowledged data
//	I14 a service that scales to zero is asleep, without a process
//	I16 an autoscaled service has the number of ready allocations that its load needs, also after the load changes
//	I30 every node's Consul catalog has exactly the ready allocations of the default namespace, and no other namespace
//	I31 every node's TCP router uses exactly the ready allocations of its service
//	I32 every node balances a Fabio route over exactly the ready allocations of the services that share it
//	I33 a job's action runs, as the job's current version defines it
//	I21 the replicated volumes have their replica, are of one instant, and lack only what failovers or reverts named
//	I34 the generated jobs, each of which is edited once in a round, satisfy the rules of the oracle
//	I39 the OTLP receiver has the lines that running tasks printed before the faults, while it was down
//	I42 with sites, there is a relay, and every agent reaches every other; I3, I31 and I32 then prefer the node's site
//	I43 all agents have the region's name; paired regions are connected, and know whether the other's service is ready
//
// At all times:
//
//	I8  voluntary disruptions never take a group below its budget; I45: the last replica stops only for a successor
//	I9  a single-writer volume never has two writers, and acknowledged data is never lost
//	I10 the second namespace never runs more allocations than its quota allows
//	I22 the CSI volume never has two writers
//	I13 pod network traffic flows between nodes, and is always encrypted
//	I15 in a round without faults, no request to the service that scales to zero fails
//	I17 the count of the autoscaled service stays within its bounds
//	I18 no request to the autoscaled service fails, in a round without faults or once the cluster has converged
//	I19 two allocations of a singleton's index never run at the same time
//	I20 the replicated volume never has two writers, and no writer starts without the data that was replicated
//	I35 once a [PartialFault] has failed a request or write for 30 s, `drover health` exits with 1 and names the node
//	I36 a round without faults or broken jobs raises no alert; I37: none is open before it, or at the end
//	I38 the logs of a node that has lost power can be read, up to 5 s before
//	I44 a restricted team's links, hanging checks, names and files harm neither the nodes nor the other teams
//
// Never weaken an invariant or a rule to make a seed pass. To extend the model, add a function to its file's list:
//
//	jobs.go        a job: its file, and the values that its task must see
//	operations.go  an operation: it calls the API and updates the model's expectations
//	faults.go      a fault: it breaks something and returns the function that heals it
//	partial.go     a fault that leaves a machine running; probes.go has the requests and writes of I35
//	invariants.go  an invariant of a converged cluster; monitors.go has those that hold at all times
//
// [RunScenarios] runs many jobs of package jobgen with their edits, and without faults (`make soak-jobs`). Its oracle
// derives what to expect from the generator's description of a job, never from the parsed or stored job. The rules
// for a finished edit are listed in oracle.go, and those that hold during one in oracle_updates.go.
package soak
