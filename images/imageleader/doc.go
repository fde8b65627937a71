// Package imageleader is the leader's directory of pulled images; see api/imageshare for the protocol.
//
// It is rebuilt from the nodes' reports in each term; only the digests of unpinned tags are in the Raft log. A node is
// trusted, as a source and as a recipient, only for the images of jobs that may run in its node pool.
//
// ImportedOrders decides which imported images a node announces, fetches or drops. BuildChecks delays the launch of a
// periodic job until its tags have been resolved again.
package imageleader
