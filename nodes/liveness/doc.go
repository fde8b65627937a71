// Package liveness detects node failures. Nodes renew leases by polling, followers relay the renewals to the leader,
// and the leader's FailureDetector probes nodes whose lease is overdue. The package only collects evidence;
// nodes.DecideLoss decides what to do about it.
package liveness
