// Package gossip tracks cluster membership with hashicorp/memberlist.
//
// It maintains the list of members with the tags that each advertises (IDs, addresses, version and roles), including
// members that recently failed or left. It rejects members of another cluster and duplicate node IDs. It also heals
// long partitions: memberlist forgets dead members after half a minute and would never contact them again.
//
// Gossip provides only hints and addresses. Decisions are based on the Raft log. A suspected member counts as alive,
// because memberlist does not expose suspicion.
//
// The members are kept in memory, and have no rows. The handlers are in apiserver/agents.go, and the commands `drover
// server members`, `join` and `force-leave` in cmd/drover/internal/daemon.
//
// When a machine fails:
//
//  1. Its probes go unanswered, and memberlist declares it dead.
//  2. The callback marks the member as failed, and signals Changed.
//  3. Package agent wakes the leader's failure detector, in the folder nodes, which decides whether the node is down.
//
// All methods are safe for concurrent use, but Changed supports only one receiver. memberlist holds its lock during
// callbacks, so callbacks never call memberlist: they update a map and signal a channel.
package gossip
