// Package reach decides which paths of the pod network and which routes a node probes, and which of them have failed.
// It counts rounds of probes instead of time, and the caller provides the network. Neither the probes of a round nor
// the reports of one failure grow with the cluster. Its types are not safe for concurrent use.
package reach
