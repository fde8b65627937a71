// Package agenttest runs a cluster of complete agents inside a test. The agents use the real Raft library with BoltDB,
// memberlist, API server and task runner. Only the network (internal/testing/simnet) and the task driver are simulated.
// The cluster runs in a testing/synctest bubble, so minutes of virtual time pass in milliseconds and the production
// timeouts apply.
//
// The package is for tests only. Call New inside a bubble, and call Close before the bubble exits.
package agenttest
